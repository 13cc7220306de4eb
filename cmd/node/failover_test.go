package main

import (
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// clientOfMembers returns a client of the members with these IDs, in this order.
func clientOfMembers(c *clustertest.Cluster, ids ...string) *client {
	nodes := &client{timeout: defaultTimeout, http: &http.Client{Transport: handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		web.Handler(c.Node(r.URL.Host), web.Config{}).ServeHTTP(w, r)
	})}}
	for _, id := range ids {
		nodes.bases = append(nodes.bases, "http://"+id)
	}
	return nodes
}

func putRequest(value string) request {
	return request{method: http.MethodPut, path: "/v1/state/n", body: []byte(value), write: true}
}

// TestCommandsAvoidAPartitionedNode starts before the first node can have noticed
// the partition.
func TestCommandsAvoidAPartitionedNode(t *testing.T) {
	for role, first := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(role, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				ids := append([]string{c.Leader()}, c.Followers()...)
				ids[0], ids[first] = ids[first], ids[0]
				nodes := clientOfMembers(c, ids...)
				next, stop := iter.Pull2(nodes.watch(t.Context(), url.Values{"path": {"n"}, requireLeader: {"true"}}))
				defer stop()
				if event, err, _ := next(); err != nil || event.found() {
					t.Fatalf("first event %+v, error %v", event, err)
				}
				c.Partition(ids[0])
				start := time.Now()
				if _, err := nodes.callConnected(t.Context(), putRequest("7")); err != nil {
					t.Fatalf("write: %v", err)
				}
				body, err := nodes.callConnected(t.Context(), request{method: http.MethodGet, path: "/v1/state/n"})
				if err != nil || !strings.Contains(string(body), `"value":7`) {
					t.Errorf("local read: %s, error %v", body, err)
				}
				if event, err, _ := next(); err != nil || string(event.Result) != "7" || time.Since(start) > defaultTimeout {
					t.Errorf("watch after %v: %+v, error %v", time.Since(start), event, err)
				}
			})
		})
	}
}

func TestCommandsWithoutAQuorum(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		if _, err := c.Node("a").Set(t.Context(), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		c.Kill("b")
		c.Kill("c")
		nodes := clientOfMembers(c, "a", "a")
		if _, err := nodes.callConnected(t.Context(), putRequest("2")); outcomeOf(err).code != exitUnavailable {
			t.Errorf("write: %v", err)
		}
		start := time.Now()
		if _, err := nodes.callConnected(t.Context(), request{method: http.MethodGet, path: "/v1/state/n"}); err != nil || time.Since(start) > optionalProbeTimeout {
			t.Errorf("local read after %v: %v", time.Since(start), err)
		}
		start = time.Now()
		for _, err := range nodes.watch(t.Context(), url.Values{"path": {"n"}, requireLeader: {"true"}}) {
			if !isLeaderless(err) || time.Since(start) < nodes.timeout {
				t.Fatalf("watch after %v: %v", time.Since(start), err)
			}
		}
	})
}

// rejectsParameter responds as the first release does if r has the parameter.
func rejectsParameter(w http.ResponseWriter, r *http.Request, name string) bool {
	if !r.URL.Query().Has(name) {
		return false
	}
	w.WriteHeader(http.StatusBadRequest)
	io.WriteString(w, `{"code":"invalid","detail":"invalid: parameter \"`+name+`\" is unknown here, known are [\"timeout\"]"}`)
	return true
}

func TestWatchWorksAgainstTheFirstRelease(t *testing.T) {
	old := script(t, func(w http.ResponseWriter, r *http.Request) {
		if !rejectsParameter(w, r, requireLeader) {
			io.WriteString(w, "data: {\"revision\":3,\"result\":1,\"exists\":true}\n\n")
		}
	})
	runProgram(t.Context(), "", "watch", "n", "--count", "1", "--addr", old.url).check(t, exitOK, "revision 3: 1\n", "")
	if asked := old.requests(); len(asked) != 2 || asked[0].query != "path=n&require-leader=true" {
		t.Errorf("requests %v", asked)
	}
}
