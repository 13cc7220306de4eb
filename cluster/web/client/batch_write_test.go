package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// sentBatch is an attempt of a batch of writes on its way to a node.
type sentBatch struct {
	api.Batch
	request *http.Request
	node    http.Handler
	body    []byte
}

// deliver lets the node serve the attempt, even if the client has given it up.
func (b sentBatch) deliver() (*http.Response, error) {
	r, w := b.request.WithContext(context.WithoutCancel(b.request.Context())), httptest.NewRecorder()
	r.Body = io.NopCloser(bytes.NewReader(b.body))
	b.node.ServeHTTP(w, r)
	return w.Result(), nil
}

func (b sentBatch) lose() (*http.Response, error) {
	_, _ = b.deliver()
	return nil, io.ErrUnexpectedEOF
}

// loseFirstResponse loses the response to each first attempt.
func loseFirstResponse(b sentBatch) (*http.Response, error) {
	if b.RetrySince == nil {
		return b.lose()
	}
	return b.deliver()
}

// sharingClient is a client that records how it has sent its writes.
type sharingClient struct {
	*Client
	mu sync.Mutex
	// attempts has the attempts of batches with writes, and alone counts the other writes.
	attempts []api.Batch
	alone    int
}

// newSharingClient returns a client of nodes, whose addresses are their indexes. onBatch gets the batches that have writes.
func newSharingClient(t *testing.T, onBatch func(sentBatch) (*http.Response, error), nodes ...http.Handler) *sharingClient {
	s := new(sharingClient)
	transport := fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		time.Sleep(time.Millisecond)
		b := sentBatch{request: r, node: nodes[r.URL.Host[0]-'0']}
		if b.node == nil {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}
		if r.Body != nil {
			b.body, _ = io.ReadAll(r.Body)
		}
		shared := r.URL.Path == api.BatchRoute && json.Unmarshal(b.body, &b.Batch) == nil && len(b.Calls) > 0 && b.IdempotencyKey != ""
		s.mu.Lock()
		if shared {
			s.attempts = append(s.attempts, b.Batch)
		} else if r.Header.Get(api.KeyHeader) != "" {
			s.alone++
		}
		s.mu.Unlock()
		if shared {
			return onBatch(b)
		}
		return b.deliver()
	})
	s.Client = &Client{route: new(route), batches: newBatcher(), timeout: api.DefaultTimeout, http: &http.Client{Transport: transport}, untraced: true}
	for i := range nodes {
		s.bases = append(s.bases, fmt.Sprint("http://", i))
	}
	_ = s.Connect(t.Context())
	return s
}

// together makes n writes that join one batch, however their goroutines are scheduled.
func (s *sharingClient) together(t *testing.T, n int, write func(i int, path tree.Path) error) {
	t.Helper()
	key := laneKey{base: s.bases[s.order()[0]], write: true, route: s.route, timeout: s.timeout}
	l, _ := s.batches.enter(key) // or the first write goes alone
	defer s.batches.leave(key, l)
	s.batches.countWaking(l, 1) // the batch stays open until all goroutines are blocked
	time.AfterFunc(time.Nanosecond, func() { s.batches.countWaking(l, -1) })
	together(t, n, write)
}

// expectWhole checks that the client has made at least n attempts, all of one batch, and has sent the given number of writes alone.
func (s *sharingClient) expectWhole(t *testing.T, n, alone int) {
	t.Helper()
	differs := func(b api.Batch) bool {
		return b.IdempotencyKey != s.attempts[0].IdempotencyKey || !slices.Equal(b.Calls, s.attempts[0].Calls)
	}
	if len(s.attempts) < n || slices.ContainsFunc(s.attempts, differs) || s.alone != alone {
		t.Errorf("%d writes went alone, want %d; want at least %d attempts of one batch, got %+v", s.alone, alone, n, s.attempts)
	}
}

func (s *sharingClient) increment(ctx context.Context, path tree.Path) error {
	_, err := s.Transact(ctx, Transaction{Then: []Op{Add(path, 1)}})
	return err
}

// expectItems checks that the items of together have the given values, where 0 is a missing item.
func expectItems(t *testing.T, node *cluster.Node, want ...int64) {
	t.Helper()
	state, err := node.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []int64
	for i := range want {
		item, _ := state.Get(tree.Path{"items", fmt.Sprint(i)})
		got = append(got, item.Value().Int())
	}
	if !slices.Equal(got, want) {
		t.Errorf("the items are %v, want %v", got, want)
	}
}

func openHandler(node *cluster.Node) http.Handler {
	return web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true})
}

// guardedHandler permits writes to the paths for which permits returns true, and no DELETE.
func guardedHandler(node *cluster.Node, permits func(tree.Path) bool) http.Handler {
	return web.Handler(node, web.Config{Batches: true, Authorize: func(r *http.Request) (web.Rights, error) {
		if r.Method == http.MethodDelete {
			return nil, web.ErrForbidden
		}
		web.SetAuthor(r, "anna")
		return func(right web.Right, path tree.Path) bool { return right == web.Read || permits(path) }, nil
	}})
}

func TestEachWriteOfABatchKeepsItsResultAfterARepetition(t *testing.T) {
	for name, test := range map[string]struct {
		onBatch  func(sentBatch) (*http.Response, error)
		attempts int
	}{
		"no fault":        {sentBatch.deliver, 1},
		"a lost response": {loseFirstResponse, 2},
		"a lost request": {func(b sentBatch) (*http.Response, error) {
			if b.RetrySince == nil {
				return nil, io.ErrUnexpectedEOF
			}
			return b.deliver()
		}, 2},
		"a slow response": {func(b sentBatch) (*http.Response, error) {
			response, err := b.deliver()
			if b.RetrySince == nil {
				<-b.request.Context().Done()
				return nil, b.request.Context().Err()
			}
			return response, err
		}, 2},
		"two lost responses": {func(b sentBatch) (*http.Response, error) {
			if b.request.URL.Host == "0" {
				return b.lose()
			}
			return b.deliver()
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, ctx, taken := c.Node("a"), t.Context(), tree.Path{"taken"}
				h := guardedHandler(node, func(path tree.Path) bool { return len(path) > 0 && path[0] != "closed" })
				before, _ := node.Put(ctx, taken, 1)
				s := newSharingClient(t, test.onBatch, h, h)
				deep := json.RawMessage(strings.Repeat(`{"a":`, 63) + "1" + strings.Repeat("}", 63))
				writes := []struct {
					write func(path tree.Path) (uint64, error)
					want  error
				}{
					{func(p tree.Path) (uint64, error) { return s.Insert(ctx, p, 1) }, nil},
					{func(p tree.Path) (uint64, error) { return s.Put(ctx, p, 1, TTL(time.Hour)) }, nil},
					{func(p tree.Path) (uint64, error) { return s.Set(ctx, p, 1, IfHeld(taken, before)) }, nil},
					{func(p tree.Path) (uint64, error) {
						result, err := s.Transact(ctx, Transaction{If: []Condition{Missing(p)}, Then: []Op{Add(p, 1)}})
						return result.Revision, err
					}, nil},
					{func(p tree.Path) (uint64, error) { return s.Update(ctx, p, 1) }, ErrNotFound},
					{func(tree.Path) (uint64, error) { return s.Insert(ctx, taken, 2) }, ErrExists},
					{func(tree.Path) (uint64, error) { return s.Put(ctx, taken, 2, IfUnmodified(before-1)) }, ErrConflict},
					{func(tree.Path) (uint64, error) { return s.Put(ctx, tree.Path{"closed"}, 1) }, ErrForbidden},
					{func(tree.Path) (uint64, error) { return s.Remove(ctx, taken) }, ErrForbidden},
					{func(p tree.Path) (uint64, error) { return s.Put(ctx, p, json.RawMessage("{")) }, ErrInvalid},
					{func(p tree.Path) (uint64, error) { return s.Put(ctx, p, deep) }, ErrTooLarge},
					{func(tree.Path) (uint64, error) { return s.Put(ctx, tree.Path{"full", "a"}, strings.Repeat("x", 2000)) }, ErrQuota},
				}
				err := node.SetQuota(ctx, tree.Path{"full"}, cluster.Quota{Bytes: 1000})
				if err != nil {
					t.Fatal(err)
				}
				s.together(t, len(writes), func(i int, path tree.Path) error {
					revision, err := writes[i].write(path)
					item, _ := node.Tree().Get(path)
					if errors.Is(err, ErrOutcomeUnknown) || revision != item.Created() {
						return fmt.Errorf("revision %d for an item of revision %d, error %v", revision, item.Created(), err)
					}
					return expectError(err, writes[i].want)
				})
				expectItems(t, node, 1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0)
				s.expectWhole(t, test.attempts, 0)
				_, leased := node.Lease(tree.Path{"items", "1"})
				if !leased {
					t.Error("the item has no TTL")
				}
			})
		})
	}
}

func TestRefusalOfARepeatedWriteIsTrue(t *testing.T) {
	for _, test := range []struct {
		name string
		// early reports that the first attempt arrives before the repetition, and not after it.
		early bool
		want  error
		item  int64
	}{{"applied before the permission is revoked", true, ErrOutcomeUnknown, 1}, {"arrives after the permission is back", false, ErrForbidden, 0}} {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				var revoked atomic.Bool
				var first sentBatch
				s := newSharingClient(t, func(b sentBatch) (*http.Response, error) {
					if b.RetrySince != nil {
						return b.deliver()
					}
					if first = b; test.early {
						_, _ = b.deliver()
					}
					revoked.Store(true)
					return nil, io.ErrUnexpectedEOF
				}, guardedHandler(c.Node("a"), func(path tree.Path) bool { return !revoked.Load() || len(path) == 2 && path[1] != "1" }))
				s.together(t, 3, func(i int, path tree.Path) error {
					err := s.increment(t.Context(), path)
					if i == 1 && errors.Is(err, ErrOutcomeUnknown) == test.early {
						return expectError(err, test.want)
					}
					return err
				})
				revoked.Store(false)
				_, _ = first.deliver()
				expectItems(t, c.Node("a"), 1, test.item, 1)
				s.expectWhole(t, 2, 0)
			})
		})
	}
}

// Item 1 is forbidden in the repetition, whose refusal must not be final.
func TestLostBatchIsNotAppliedAgainWithoutItsKeys(t *testing.T) {
	for name, dropKeys := range map[string]func(t *testing.T, c *clustertest.Cluster) *cluster.Node{
		"displaced": func(t *testing.T, c *clustertest.Cluster) *cluster.Node {
			h := guardedHandler(c.Node("a"), func(tree.Path) bool { return true })
			for i := range 600 {
				r := httptest.NewRequest(http.MethodPut, api.StateRoot+"/other", strings.NewReader("1"))
				r.Header.Set(api.KeyHeader, fmt.Sprint(i))
				h.ServeHTTP(httptest.NewRecorder(), r)
			}
			return c.Node("a")
		},
		"restored into a new cluster": func(t *testing.T, c *clustertest.Cluster) *cluster.Node {
			var file bytes.Buffer
			backup, err := c.Node("a").Backup(t.Context(), &file)
			node := clustertest.New(t, 1).Node("a")
			if err == nil {
				_, err = node.Restore(t.Context(), backup, nil)
			}
			if err != nil {
				t.Error(err)
			}
			return node
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				s := newSharingClient(t, func(b sentBatch) (*http.Response, error) {
					if b.RetrySince == nil {
						_, _ = b.deliver()
						node = dropKeys(t, c)
						return nil, io.ErrUnexpectedEOF
					}
					b.node = guardedHandler(node, func(path tree.Path) bool { return len(path) == 2 && path[1] != "1" })
					return b.deliver()
				}, guardedHandler(node, func(tree.Path) bool { return true }))
				s.together(t, 3, func(_ int, path tree.Path) error {
					return expectError(s.increment(t.Context(), path), ErrOutcomeUnknown)
				})
				expectItems(t, node, 1, 1, 1)
				s.expectWhole(t, 2, 0)
			}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
		})
	}
}

func TestBatchIsRepeatedAtAMirror(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		permits := func(path tree.Path) bool { return len(path) == 2 && path[1] != "1" }
		member := guardedHandler(c.Node("a"), permits)
		s := newSharingClient(t, func(b sentBatch) (*http.Response, error) {
			if b.RetrySince == nil {
				b.node = member
			}
			return loseFirstResponse(b)
		}, guardedHandler(c.Node(c.AddMirror()), permits))
		s.together(t, 3, func(i int, path tree.Path) error {
			return expectError(s.increment(t.Context(), path), []error{nil, ErrForbidden, nil}[i])
		})
		expectItems(t, c.Node("a"), 1, 0, 1)
		s.expectWhole(t, 2, 0)
	})
}

func TestCancelledWriteIsNotRepeatedWithItsBatch(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		cancelled, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := newSharingClient(t, func(b sentBatch) (*http.Response, error) {
			if b.RetrySince != nil {
				return b.deliver()
			}
			cancel()
			time.Sleep(time.Second)
			return nil, io.ErrUnexpectedEOF
		}, openHandler(c.Node("a")))
		s.together(t, 4, func(i int, path tree.Path) error {
			if i%3 == 0 {
				return expectError(s.increment(cancelled, path), ErrOutcomeUnknown)
			}
			return s.increment(t.Context(), path)
		})
		expectItems(t, c.Node("a"), 0, 1, 1, 0)
		s.expectWhole(t, 2, 0)
	})
}

func TestRateLimitCountsEachWriteOfABatch(t *testing.T) {
	for name, onBatch := range map[string]func(sentBatch) (*http.Response, error){"no fault": sentBatch.deliver, "a lost response": loseFirstResponse} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				limited, err := policy.Parse(fmt.Appendf(nil, `{"anna":{"token":%q,"may":{"items":"write"},"rate":"3/s","burst":3}}`, policy.SumOf("secret")))
				if err != nil {
					t.Fatal(err)
				}
				h := web.Handler(c.Node("a"), web.Config{Authorize: limited.Authorize, Batches: true})
				s := newSharingClient(t, onBatch, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					r.Header.Set("Authorization", "Bearer secret")
					h.ServeHTTP(w, r)
				}))
				began := time.Now()
				s.together(t, 9, func(_ int, path tree.Path) error { return s.increment(t.Context(), path) })
				expectItems(t, c.Node("a"), slices.Repeat([]int64{1}, 9)...)
				if time.Since(began) < 2*time.Second || len(s.attempts) == 0 {
					t.Errorf("9 writes took %v, with %d attempts of batches", time.Since(began), len(s.attempts))
				}
			})
		})
	}
}

func TestBatchOfWritesFailsOver(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h, plain := openHandler(c.Node("a")), web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone})
		for round, test := range []struct {
			name string
			// nodes replace h after the first probe.
			nodes           []http.Handler
			onBatch         func(sentBatch) (*http.Response, error)
			want            error
			attempts, alone int
			item            int64
		}{
			{"a node is down", []http.Handler{nil, h}, sentBatch.deliver, nil, 1, 0, 1},
			{"all nodes are down", []http.Handler{nil, nil}, sentBatch.deliver, ErrNotSent, 0, 0, 1},
			{"a node has no batches", []http.Handler{plain, h}, sentBatch.deliver, nil, 0, 3, 2},
			{"the repetition passes such a node", []http.Handler{h, plain, h}, func(b sentBatch) (*http.Response, error) {
				if b.request.URL.Host == "0" {
					return b.lose()
				}
				return b.deliver()
			}, nil, 4, 0, 3},
			{"all responses are lost", []http.Handler{h, h}, sentBatch.lose, ErrOutcomeUnknown, 3, 0, 4},
		} {
			nodes := slices.Repeat([]http.Handler{h}, len(test.nodes))
			s := newSharingClient(t, test.onBatch, nodes...)
			copy(nodes, test.nodes)
			s.together(t, 3, func(_ int, path tree.Path) error {
				err := s.increment(t.Context(), path)
				if errors.Is(err, ErrOutcomeUnknown) != (test.want == ErrOutcomeUnknown) || !errors.Is(err, test.want) {
					return fmt.Errorf("round %d, %s: got %v, want %v", round, test.name, err, test.want)
				}
				return nil
			})
			expectItems(t, c.Node("a"), test.item, test.item, test.item)
			s.expectWhole(t, test.attempts, test.alone)
		}
	})
}

func TestWritesGoAloneUntilAllMembersAcceptTheirBatches(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(9)
		v.Upgrade("a")
		s := newSharingClient(t, sentBatch.deliver, openHandler(v.Nodes["a"]))
		write := func(attempts, alone int) {
			s.together(t, 3, func(_ int, path tree.Path) error { return s.increment(t.Context(), path) })
			s.expectWhole(t, attempts, alone)
			if len(s.attempts) != attempts {
				t.Errorf("%d batches, want %d", len(s.attempts), attempts)
			}
		}
		write(0, 3)
		v.Upgrade("b")
		v.Upgrade("c")
		time.Sleep(unbatchedPeriod)
		write(1, 3)
		expectItems(t, v.Nodes["a"], 2, 2, 2)
	})
}

func TestWriteOfABatchGetsItsWriteIDWithoutAQuorum(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		s := newSharingClient(t, sentBatch.deliver, openHandler(c.Node(leader)))
		s.together(t, 3, func(_ int, path tree.Path) error { return s.increment(t.Context(), path) })
		c.Partition(leader)
		var ids sync.Map
		s.together(t, 3, func(_ int, path tree.Path) error {
			err := s.increment(t.Context(), path)
			p, responded := errors.AsType[*api.Problem](err)
			if !responded || p.Write == "" {
				return fmt.Errorf("got %v, want a write ID", err)
			}
			_, twice := ids.LoadOrStore(p.Write, true)
			if twice {
				return fmt.Errorf("two writes have the ID %s", p.Write)
			}
			return expectError(err, ErrOutcomeUnknown)
		})
		if len(s.attempts) != 2 || s.alone > 0 {
			t.Errorf("%d attempts of batches, and %d writes alone", len(s.attempts), s.alone)
		}
	})
}
