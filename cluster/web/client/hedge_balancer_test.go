package client

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// withoutFirstSince makes a node treat the first attempt of a write as v0.6.0 does.
func withoutFirstSince(node http.Handler) fakehttp.Handler {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del(api.RequireKeyHeader) // this makes api.FirstParameter unknown
		node.ServeHTTP(w, r)
	}
}

// The first address is a load balancer. It sends the probe to an upgraded node, and the write to a node of v0.6.0.
func TestWriteAppliesOnceBehindABalancerWithMixedVersions(t *testing.T) {
	for name, vanishes := range map[string]bool{"healthy": false, "the old node vanishes and returns": true} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				follower, counter := c.Followers()[0], tree.Path{"n"}
				old := withoutFirstSince(web.Handler(c.Node(follower), web.Config{Authorize: policy.Everyone}))
				upgraded := fakehttp.Handler(web.Handler(c.Node(c.Leader()), web.Config{Authorize: policy.Everyone}).ServeHTTP)
				nodes, _ := New(Config{Addresses: []string{"balancer", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					switch {
					case r.Host == "second" || r.URL.Path != "/v1/transaction":
						return upgraded.RoundTrip(r)
					case !vanishes:
						return old.RoundTrip(r)
					}
					c.Partition(follower)
					go old(httptest.NewRecorder(), r.WithContext(t.Context())) // the cancellation does not arrive
					<-r.Context().Done()
					return nil, r.Context().Err()
				})})
				if _, err := c.Node(follower).Set(t.Context(), counter, 0); err != nil {
					t.Fatal(err)
				}
				_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(counter, 1)}})
				if vanishes {
					displaceKeys(t, upgraded)
					c.Heal()
					time.Sleep(10 * time.Second)
				}
				if item, _ := c.Converged().Get(counter); err != nil || item.Value().Int() != 1 {
					t.Errorf("counter %d after one increment, error %v", item.Value().Int(), err)
				}
			}, smallestBudget)
		})
	}
}
