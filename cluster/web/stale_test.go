package web_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

// served is a client of a cluster with one HTTP server per node, on the cluster's network.
type served struct{ client http.Client }

func serveCluster(t *testing.T, c *clustertest.Cluster) *served {
	s := &served{}
	s.client.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.Network().Host("outside").Dial(ctx, address)
	}}
	for _, id := range c.IDs() {
		listener, err := c.Network().Host(id).Listen(t.Context(), id+":80")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: web.Handler(c.Node(id), web.Config{Authorize: policy.Everyone})}
		go server.Serve(listener)
		t.Cleanup(func() { server.Close() })
	}
	return s
}

// call sends a request to a member and returns the status and the body.
func (s *served) call(t *testing.T, member, method, target, body string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+member+":80"+target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := s.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode, readAll(t, response.Body)
}

// TestAStaleUpdateOverHTTPIsNotFound sends an update to a lagging follower that still shows a deleted
// user.
func TestAStaleUpdateOverHTTPIsNotFound(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		s, leader, late := serveCluster(t, c), c.Leader(), c.Followers()[0]
		const anna = "/v1/state/users/anna"

		// 1, 2: one member inserts the user, and all show it.
		if status, body := s.call(t, leader, "POST", anna, `{"name":"Anna"}`); status != 201 {
			t.Fatalf("insert: %d %s", status, body)
		}
		if status, body := s.call(t, late, "GET", anna+"?revision=1", ""); status != 200 {
			t.Fatalf("get: %d %s", status, body)
		}
		// 3, 4: a follower starts to lag, and the user is removed.
		c.Lag(late, 300*time.Millisecond)
		if status, body := s.call(t, leader, "DELETE", anna, ""); status != 200 || body != "{\"revision\":2}\n" {
			t.Fatalf("delete: %d %s", status, body)
		}
		// 5: that follower still shows the user, and its update is rejected.
		if status, body := s.call(t, late, "GET", anna, ""); status != 200 {
			t.Fatalf("the follower is not late, the test tests nothing: %d %s", status, body)
		}
		status, body := s.call(t, late, "PATCH", anna, `{"name":"Annabel"}`)
		rejection := decode[problem](t, body)
		if status != 404 || rejection.Code != "not_found" || rejection.Path != "users.anna" {
			t.Errorf("the stale update: %d %s", status, body)
		}
		// 6: no member has the user, and all have the revision of the removal.
		for _, id := range c.IDs() {
			if status, body := s.call(t, id, "GET", anna+"?read=linearizable", ""); status != 404 {
				t.Errorf("%s: %d %s", id, status, body)
			}
		}
		if revision := c.Converged().Revision(); revision != 2 {
			t.Errorf("after the rejection the members are at revision %d", revision)
		}
	})
}
