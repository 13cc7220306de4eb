package client

import (
	"errors"
	"io"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/jepsen-like/fakehttp"
	"example.com/gstate/tree"
)

// clientOfMembers returns a client of the members with these IDs, in this order.
func clientOfMembers(c *clustertest.Cluster, ids ...string) *Client {
	nodes := &Client{route: new(route), timeout: api.DefaultTimeout, http: &http.Client{Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
		web.Handler(c.Node(r.URL.Host), web.Config{}).ServeHTTP(w, r)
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

// The first node either refuses the connection, or applies the write and then fails.
func TestWriteIsNeverAppliedTwice(t *testing.T) {
	for name, test := range map[string]struct {
		response *http.Response
		err      error
		want     error
	}{
		"refused":      {err: &net.OpError{Op: "dial", Err: errors.New("refused")}},
		"reset":        {err: &net.OpError{Op: "read", Err: errors.New("reset")}, want: ErrOutcomeUnknown},
		"proxy error":  {response: &http.Response{StatusCode: 502, Body: http.NoBody}, want: ErrOutcomeUnknown},
		"login page":   {response: &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader("<html>"))}, want: ErrOutcomeUnknown},
		"broken error": {response: &http.Response{StatusCode: 504, Body: io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))}, want: ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := fakehttp.Handler(web.Handler(c.Node("a"), web.Config{}).ServeHTTP)
				nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					if r.Host == "second" || r.URL.Path != "/v1/transaction" {
						return node.RoundTrip(r)
					}
					if test.want != nil {
						node(httptest.NewRecorder(), r)
					}
					return test.response, test.err
				})})
				_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(tree.Path{"n"}, 1)}})
				if item, _ := nodes.Get(t.Context(), tree.Path{"n"}); !errors.Is(err, test.want) || string(item.Value) != "1" {
					t.Errorf("counter %s, error %v, want 1 and %v", item.Value, err, test.want)
				}
			})
		})
	}
}
