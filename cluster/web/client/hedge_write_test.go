package client

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/shares"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestWriteLeavesAVanishedNodeAndAppliesOnce(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := fakehttp.Handler(web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP)
		for _, arrives := range []string{"never", "before the repetition", "after the repetition"} {
			nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				if r.Host == "second" || r.URL.Path != "/v1/transaction" {
					return node.RoundTrip(r)
				}
				if arrives == "before the repetition" {
					node(httptest.NewRecorder(), r)
				}
				<-r.Context().Done()
				if arrives == "after the repetition" {
					node(httptest.NewRecorder(), r.WithContext(t.Context()))
				}
				return nil, r.Context().Err()
			})})
			began := time.Now()
			_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(tree.Path{arrives}, 1)}})
			item, _ := c.Node("a").Tree().Get(tree.Path{arrives})
			if took := time.Since(began); err != nil || item.Value().Int() != 1 || took > hedgeDelay+time.Second {
				t.Errorf("%s: counter %d after %v, error %v", arrives, item.Value().Int(), took, err)
			}
		}
	})
}

// The first attempt ends after 5 s. The repetition begins after 2 s.
func TestResultOfOverlappingWrites(t *testing.T) {
	for name, test := range map[string]struct {
		path                string
		size                int
		first, probe, again api.Code // empty for a success
		againTakes, took    time.Duration
		want                error
	}{
		"slow success":           {againTakes: time.Hour, took: 5 * time.Second},
		"repetition is rejected": {again: api.CodeInvalid, took: 5 * time.Second},
		"stored rejection":       {again: api.CodeConflict, took: 2 * time.Second, want: ErrConflict},
		"an ack meets its twin":  {path: "/v1/queue/ack", again: api.CodeNotFound, took: 5 * time.Second},
		"late repetition":        {first: api.CodeBusy, againTakes: 4 * time.Second, took: 6 * time.Second},
		"uncertain repetition":   {first: api.CodeBusy, again: api.CodeOutcomeUnknown, took: 5 * time.Second, want: ErrOutcomeUnknown},
		"no quorum":              {first: api.CodeNoLeader, probe: api.CodeNoLeader, took: 5 * time.Second, want: ErrNoLeader},
		"take":                   {path: "/v1/queue/take", took: 5 * time.Second},
		"upload to a live node":  {size: largeWriteBytes + 1, took: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					code, takes := test.first, 5*time.Second
					if r.URL.Path == "/v1/query" {
						code, takes = test.probe, 0
					} else if r.URL.Query().Has(api.RetryParameter) {
						code, takes = test.again, test.againTakes
					}
					if !ctxutil.Sleep(r.Context(), takes) {
						return nil, r.Context().Err()
					}
					status, body := http.StatusOK, `{"revision":1}`
					if code != "" {
						status, body = http.StatusConflict, `{"code":"`+string(code)+`"}`
					}
					return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
				})})
				began := time.Now()
				nodes.route.probed, nodes.route.confirmed = true, began
				if test.path == "" {
					test.path = "/v1/state/a"
				}
				_, err := nodes.Do(t.Context(), http.MethodPost, test.path, make([]byte, test.size))
				if took := time.Since(began); !errors.Is(err, test.want) || errors.Is(err, ErrBusy) || took != test.took {
					t.Errorf("error %v after %v, want %v after %v", err, took, test.want, test.took)
				}
			})
		})
	}
}

func smallestBudget(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }

// displaceKeys writes until a cluster with the smallest budget has discarded all earlier keys.
func displaceKeys(t *testing.T, node http.RoundTripper) {
	t.Helper()
	other, _ := New(Config{Addresses: []string{"other"}, Transport: node})
	const keyBytes = 400 // less than a key takes
	for i := range shares.KeyLimit(shares.StateLimit(cluster.MinMemoryBudget)) / keyBytes {
		if _, err := other.Put(t.Context(), tree.Path{"other"}, i); err != nil {
			t.Fatal(err)
		}
	}
}

// The first node's machine returns after a few seconds, with the write still on its way to the leader.
func TestLateFirstAttemptIsNotAppliedAfterItsKeyIsGone(t *testing.T) {
	tier.Long(t)
	t.Run("after a write", func(t *testing.T) { testLateFirstAttempt(t, true) })
	t.Run("without a known revision", func(t *testing.T) { testLateFirstAttempt(t, false) })
}

func testLateFirstAttempt(t *testing.T, knowsRevision bool) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		follower, leader, counter := c.Followers()[0], c.Leader(), tree.Path{"n"}
		first, second := web.Handler(c.Node(follower), web.Config{Authorize: policy.Everyone}), fakehttp.Handler(web.Handler(c.Node(leader), web.Config{Authorize: policy.Everyone}).ServeHTTP)
		vanished := false
		nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
			if r.Host == "second" {
				return second.RoundTrip(r)
			}
			if !vanished {
				return fakehttp.Handler(first.ServeHTTP).RoundTrip(r)
			}
			go first.ServeHTTP(httptest.NewRecorder(), r.WithContext(t.Context())) // the cancellation does not arrive
			<-r.Context().Done()
			return nil, r.Context().Err()
		})})
		if _, err := nodes.Put(t.Context(), counter, 0); err != nil {
			t.Fatal(err)
		}
		if !knowsRevision {
			nodes.route.revision = 0
		}
		vanished = true
		c.Partition(follower)
		_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(counter, 1)}})
		displaceKeys(t, second)
		c.Heal()
		time.Sleep(10 * time.Second)
		item, _ := c.Converged().Get(counter)
		if err != nil || item.Value().Int() != 1 {
			t.Errorf("counter %d after one increment, error %v", item.Value().Int(), err)
		}
	}, smallestBudget)
}

func TestWriteSucceedsAlthoughKeysWereDiscardedMeanwhile(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, delay, requests := fakehttp.Handler(web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP), time.Duration(0), 0
		nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
			if r.Host == "first" {
				requests++
				time.Sleep(delay)
			}
			return node.RoundTrip(r)
		})})
		counter := tree.Path{"n"}
		if _, err := nodes.Put(t.Context(), counter, 0); err != nil {
			t.Fatal(err)
		}
		for i, takes := range []time.Duration{0, hedgeDelay + time.Second} {
			displaceKeys(t, node)
			delay, requests = takes, 0
			_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(counter, 1)}})
			if item, _ := c.Node("a").Tree().Get(counter); err != nil || item.Value().Int() != int64(i+1) || requests != 2 {
				t.Errorf("delay %v: counter %d after %d requests, error %v", takes, item.Value().Int(), requests, err)
			}
		}
	}, smallestBudget)
}

func TestCallerWithLimitedRightsWritesInOneRequest(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		own, writes := tree.Path{"other"}, 0
		node := fakehttp.Handler(web.Handler(c.Node("a"), web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			return func(_ web.Right, path tree.Path) bool { return path.HasPrefix(own) }, nil
		}}).ServeHTTP)
		displaceKeys(t, node)
		nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
			if r.Header.Get(api.KeyHeader) != "" {
				writes++
			}
			return node.RoundTrip(r)
		})})
		if _, err := nodes.Put(t.Context(), own, 0); err != nil || writes != 1 {
			t.Errorf("%d requests for one write, error %v", writes, err)
		}
		if _, err := c.Node("a").Set(t.Context(), tree.Path{"gstate-probe"}, "secret"); err != nil {
			t.Fatal(err)
		}
		if body, err := nodes.call(t.Context(), probeRequest()); err != nil || strings.Contains(string(body), "secret") {
			t.Errorf("the probe returned %s, %v", body, err)
		}
	}, smallestBudget)
}

func TestErrorNamesTheOnlyAttemptThatMayApply(t *testing.T) {
	const busy = `{"code":"busy"}`
	unknown := func(id string) string { return fmt.Sprintf(`{"code":"outcome_unknown","write":%q}`, id) }
	for _, test := range []struct{ first, again, want string }{
		{unknown("1-1"), busy, "1-1"},
		{busy, unknown("2-1"), "2-1"},
		{unknown("1-1"), unknown("0-0"), "1-1"},
		{unknown("1-1"), unknown("2-1"), ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				status, body := http.StatusGatewayTimeout, test.again
				if r.URL.Path == "/v1/query" {
					status, body = http.StatusOK, "{}"
				} else if !r.URL.Query().Has(api.RetryParameter) {
					time.Sleep(5 * time.Second)
					body = test.first
				}
				if body == busy {
					status = http.StatusTooManyRequests
				}
				return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
			})})
			_, err := nodes.Put(t.Context(), tree.Path{"a"}, 1)
			problem := new(api.Problem)
			if errors.As(err, &problem); !errors.Is(err, ErrOutcomeUnknown) || problem.Write != test.want {
				t.Errorf("%+v: ID %q in %v", test, problem.Write, err)
			}
		})
	}
}

// A revision that the cluster has not reached has the same effect as a discarded key.
func TestRecipeWritesAreSentAgainAfterGivenUp(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, rejected := fakehttp.Handler(web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP), 0
		nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
			response, err := node.RoundTrip(r)
			if err == nil && response.StatusCode == http.StatusGone {
				rejected++
			}
			return response, err
		})})
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			nodes.route.revision = 1 << 40
		}
		must(nodes.Connect(t.Context()))
		queue := nodes.Queue(tree.Path{"q"}, QueueConfig{})
		_, err := queue.Put(t.Context(), 1, PutOptions{})
		must(err)
		task, err := queue.Take(t.Context())
		must(err)
		must(queue.Postpone(t.Context(), task, time.Millisecond))
		task, err = queue.Take(t.Context())
		must(err)
		must(queue.Ack(t.Context(), task, nil))
		lock, err := nodes.Acquire(t.Context(), tree.Path{"lock"}, time.Minute, nil)
		must(err)
		must(nodes.Release(t.Context(), lock))
		if rejected != 4 {
			t.Errorf("%d first attempts were rejected, want 4", rejected)
		}
	})
}

// The dial of the first address fails after 3 s.
func TestFirstAttemptThatMovesOnIsNotOvertaken(t *testing.T) {
	for name, test := range map[string]struct {
		probeTakes time.Duration
		again      api.Code // empty for a success
		writes     int32
		want       error
	}{
		"during the probe":               {probeTakes: 1500 * time.Millisecond, writes: 1},
		"during the repetition":          {writes: 1},
		"during an uncertain repetition": {again: api.CodeOutcomeUnknown, writes: 1, want: ErrOutcomeUnknown},
		"during a rejected repetition":   {again: api.CodeInvalid, writes: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var writes atomic.Int32
				nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					status, body := http.StatusOK, `{"revision":1}`
					switch {
					case r.Host == "first":
						ctxutil.Sleep(r.Context(), 3*time.Second)
						return nil, &net.OpError{Op: "dial", Err: errors.New("timeout")}
					case r.URL.Path == "/v1/query":
						ctxutil.Sleep(r.Context(), test.probeTakes)
					default:
						writes.Add(1)
						if ctxutil.Sleep(r.Context(), 2*time.Second); test.again != "" && r.URL.Query().Has(api.RetryParameter) {
							status, body = http.StatusConflict, `{"code":"`+string(test.again)+`"}`
						}
					}
					return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
				})})
				nodes.route.probed, nodes.route.confirmed = true, time.Now()
				if _, err := nodes.Put(t.Context(), tree.Path{"a"}, 1); !errors.Is(err, test.want) || writes.Load() != test.writes {
					t.Errorf("error %v after %d writes, want %v after %d", err, writes.Load(), test.want, test.writes)
				}
			})
		})
	}
}

// The node then rejects api.FirstParameter. A node of v0.10.0 does so even if only api.RequireKeyHeader is dropped.
func TestWriteAppliesOnceBehindAProxyThatDropsUnknownHeaders(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, counter := web.Handler(c.Node(c.Leader()), web.Config{Authorize: policy.Everyone}), tree.Path{"n"}
		nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
			r = r.Clone(r.Context())
			r.Header.Del(api.KeyHeader)
			r.Header.Del(api.RequireKeyHeader)
			node.ServeHTTP(w, r)
		})})
		_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(counter, 1)}})
		item, _ := c.Converged().Get(counter)
		if err != nil || item.Value().Int() != 1 {
			t.Errorf("counter %d after one increment, error %v", item.Value().Int(), err)
		}
	})
}
