package client

import (
	"errors"
	"io"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// clientOfMembers returns a client of the members with these IDs, in this order.
func clientOfMembers(c *clustertest.Cluster, ids ...string) *Client {
	nodes := &Client{route: new(route), timeout: api.DefaultTimeout, http: &http.Client{Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
		web.Handler(c.Node(r.URL.Host), web.Config{Authorize: policy.Everyone}).ServeHTTP(w, r)
	})}}
	for _, id := range ids {
		nodes.bases = append(nodes.bases, "http://"+id)
	}
	return nodes
}

// TestNewClientAvoidsAPartitionedNode starts before the first node can have noticed
// the partition.
func TestNewClientAvoidsAPartitionedNode(t *testing.T) {
	for role, first := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(role, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				ids := append([]string{c.Leader()}, c.Followers()...)
				ids[0], ids[first] = ids[first], ids[0]
				nodes := clientOfMembers(c, ids...)
				next, stop := iter.Pull2(nodes.Watch(t.Context(), tree.Path{"n"}))
				defer stop()
				if event, err, _ := next(); err != nil || event.Exists {
					t.Fatalf("first event %+v, error %v", event, err)
				}
				c.Partition(ids[0])
				start := time.Now()
				if _, err := clientOfMembers(c, ids...).Set(t.Context(), tree.Path{"n"}, 7); err != nil {
					t.Fatalf("write: %v", err)
				}
				item, err := clientOfMembers(c, ids...).Get(t.Context(), tree.Path{"n"})
				if err != nil || string(item.Value) != "7" {
					t.Errorf("local read: %s, error %v", item.Value, err)
				}
				if event, err, _ := next(); err != nil || string(event.Result) != "7" || time.Since(start) > api.DefaultTimeout {
					t.Errorf("watch after %v: %+v, error %v", time.Since(start), event, err)
				}
			})
		})
	}
}

func TestCallsWithoutAQuorum(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		if _, err := c.Node("a").Set(t.Context(), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		c.Kill("b")
		c.Kill("c")
		nodes := clientOfMembers(c, "a", "a")
		if _, err := nodes.Set(t.Context(), tree.Path{"n"}, 2); err == nil || IsDefinitive(err) || errors.Is(err, ErrOutcomeUnknown) || strings.HasPrefix(err.Error(), "read") {
			t.Errorf("write: %v", err)
		}
		start := time.Now()
		if _, err := clientOfMembers(c, "a", "a").Get(t.Context(), tree.Path{"n"}); err != nil || time.Since(start) > optionalProbeTimeout {
			t.Errorf("local read after %v: %v", time.Since(start), err)
		}
		start = time.Now()
		for _, err := range nodes.Watch(t.Context(), tree.Path{"n"}) {
			if !errors.Is(err, ErrNoLeader) || time.Since(start) < nodes.timeout {
				t.Fatalf("watch after %v: %v", time.Since(start), err)
			}
		}
	})
}

func TestIdleClientAvoidsAPartitionedNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := append(c.Followers(), c.Leader())
		nodes := clientOfMembers(c, ids...)
		for n := range 2 {
			if _, err := nodes.Set(t.Context(), tree.Path{"n"}, n); err != nil {
				t.Fatalf("write %d: %v", n, err)
			}
			c.Partition(ids[0])
			time.Sleep(probeValidity)
		}
	})
}

// The first node refuses the connection, or fails once after it may have applied the write.
func TestWriteIsNeverAppliedTwice(t *testing.T) {
	reset := func() (*http.Response, error) { return nil, &net.OpError{Op: "read", Err: errors.New("reset")} }
	respond := func(status int, body func() io.Reader) func() (*http.Response, error) {
		return func() (*http.Response, error) {
			return &http.Response{StatusCode: status, Body: io.NopCloser(body())}, nil
		}
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for _, test := range []struct {
			name    string
			fail    func() (*http.Response, error)
			applied bool
		}{
			{"refused", func() (*http.Response, error) { return nil, &net.OpError{Op: "dial", Err: errors.New("refused")} }, false},
			{"dropped", reset, false},
			{"reset", reset, true},
			{"proxy error", respond(502, func() io.Reader { return http.NoBody }), true},
			{"login page", respond(200, func() io.Reader { return strings.NewReader("<html>") }), true},
			{"broken error", respond(504, func() io.Reader { return iotest.ErrReader(io.ErrUnexpectedEOF) }), true},
		} {
			handler, counter := web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}), tree.Path{test.name}
			node := fakehttp.Handler(handler.ServeHTTP)
			nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				if r.Host == "second" || r.URL.Path != "/v1/transaction" {
					return node.RoundTrip(r)
				}
				if test.applied {
					node(httptest.NewRecorder(), r)
				}
				return test.fail()
			})})
			result, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(counter, 1)}})
			item, _ := c.Node("a").Tree().Get(counter)
			if got := item.Value().Int(); err != nil || got != 1 || string(result.Results[0]) != "1" {
				t.Errorf("%s: counter %d, result %s, error %v", test.name, got, result.Results, err)
			}
		}
	})
}

// net/http resends a request with an Idempotency-Key if a reused connection breaks, unless it is prevented.
func TestTransportDoesNotResendAWriteUnmarked(t *testing.T) {
	var writes atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has(api.RetryParameter):
			http.Error(w, `{"code":"invalid"}`, http.StatusBadRequest)
		case r.Method == http.MethodGet:
			io.WriteString(w, "{}")
		default:
			writes.Add(1)
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	nodes, _ := New(Config{Addresses: []string{server.URL}})
	defer nodes.Close()
	for i, body := range [][]byte{nil, []byte("1")} {
		if _, err := nodes.Status(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes.Do(t.Context(), http.MethodDelete, "/v1/state/a", body); !errors.Is(err, ErrOutcomeUnknown) || writes.Load() != int64(i+1) {
			t.Errorf("body %q: %d writes in all, error %v", body, writes.Load(), err)
		}
	}
}

func TestWaiterKeepsItsPlaceWhileNodesFail(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids, path := append(c.Followers(), c.Leader()), tree.Path{"locks", "a"}
		nodes, _ := New(Config{Addresses: ids, Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
			web.Handler(c.Node(r.URL.Host), web.Config{Authorize: policy.Everyone}).ServeHTTP(w, r)
		})})
		first, err := nodes.Acquire(t.Context(), path, time.Hour, "first")
		if err != nil {
			t.Fatal(err)
		}
		second := make(chan Lock)
		go func() {
			lock, err := nodes.Acquire(t.Context(), path, 15*time.Second, "second", OnRejoin(func() { t.Error("the place was lost") }))
			if err != nil {
				t.Error(err)
			}
			second <- lock
		}()
		c.Advance(time.Second)
		c.Partition(ids[0])
		c.Advance(70 * time.Second)
		began := time.Now()
		if _, err := nodes.Acquire(t.Context(), path, time.Second, nil, MaxWait(2*time.Second)); !errors.Is(err, ErrLocked) ||
			err.Error() != "held by first, with 1 more waiting ahead" || time.Since(began).Round(time.Second) != 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if err := errors.Join(nodes.Refresh(t.Context(), first), nodes.Release(t.Context(), first)); err != nil {
			t.Fatal(err)
		}
		lock := <-second
		if holder, err := nodes.Holder(t.Context(), path, Linearizable()); err != nil || holder.Token != lock.Token || string(holder.Value) != `"second"` {
			t.Errorf("holder %+v, error %v", holder, err)
		}
		if _, err := nodes.Set(t.Context(), tree.Path{"n"}, 1, IfHeld(lock.Entry, lock.Token)); err != nil || lock.Token != first.Token+1 {
			t.Errorf("token %d after %d, error %v", lock.Token, first.Token, err)
		}
		if err := nodes.Refresh(t.Context(), first); !errors.Is(err, ErrNotFound) {
			t.Errorf("refresh of a released lock: %v", err)
		}
	})
}
