package web_test

import (
	"errors"
	"fmt"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestStatusHasAllFields(t *testing.T) {
	node := populated(t)
	digest := node.Status().Digest.String()
	handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
	e := exchange{request: "GET /v1/status", status: 200, want: `{"id":"a","cluster":"test","role":"leader","leader":"a","term":2,"ready":true,` +
		`"revision":3,"digest":"` + digest + `","remembered":0,"items":9,"level":1,"known_level":2,"commit_index":8,"applied_index":7,"snapshot_index":4,"disk_free":1000,"disk_low":true,"error":"","memory":{"budget":4294967296,"state":0,"limit":0,"limited_by":""}}`}
	e.check(t, handler)

	node.setStatus(func(s *cluster.Status) { s.Leader, s.Ready, s.NotReady = "", false, cluster.ErrClosed })
	node.stop(errors.New("digest differs"))
	e.want = `{"id":"a","cluster":"test","role":"stopped","leader":"","term":2,"ready":false,` +
		`"revision":3,"digest":"` + digest + `","remembered":0,"items":9,"level":1,"known_level":2,"commit_index":8,"applied_index":7,"snapshot_index":4,"disk_free":1000,"disk_low":true,"error":"digest differs","not_ready":"` + cluster.ErrClosed.Error() + `","memory":{"budget":4294967296,"state":0,"limit":0,"limited_by":""}}`
	e.check(t, handler)
}

// healthy and ready are the probe responses of a running, ready node.
var (
	healthy = exchange{request: "GET /healthz", status: 200, want: `{"status":"ok"}`}
	ready   = exchange{request: "GET /readyz", status: 200, want: `{"status":"ready"}`}
)

func TestHealthAndReadiness(t *testing.T) {
	for _, test := range []struct {
		name          string
		change        func(n *fakeNode)
		health, ready exchange
	}{
		{"a node that leads", func(*fakeNode) {}, healthy, ready},
		{"a node without a leader",
			func(n *fakeNode) {
				n.setStatus(func(s *cluster.Status) { s.NotReady = fmt.Errorf("%w for 4.2s", cluster.ErrNoLeader) })
			},
			healthy, exchange{request: "GET /readyz", status: 503, code: "no_leader", says: "no leader for 4.2s"}},
		{"a node that has to catch up",
			func(n *fakeNode) {
				n.setStatus(func(s *cluster.Status) { s.NotReady = fmt.Errorf("%w: 7 of 8", cluster.ErrNotReady) })
			},
			healthy, exchange{request: "GET /readyz", status: 503, code: "not_ready", says: "7 of 8"}},
		{"a node that was closed", func(n *fakeNode) { n.stop(nil) },
			exchange{request: "GET /healthz", status: 503, code: "closed"}, exchange{request: "GET /readyz", status: 503, code: "closed"}},
		{"a node that has stopped by itself", func(n *fakeNode) { n.stop(errors.New("digest differs")) },
			exchange{request: "GET /healthz", status: 503, code: "closed", says: "digest differs"},
			exchange{request: "GET /readyz", status: 503, code: "closed"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			node := populated(t)
			test.change(node)
			handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
			for _, probe := range []exchange{test.health, test.ready} {
				probe.check(t, handler)
				probe.request += "/node"
				probe.check(t, handler)
			}
		})
	}
}

func TestARealNodeIsHealthyReadyAndThenClosed(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		healthy.check(t, handler)
		ready.check(t, handler)
		exchange{request: "GET /v1/members", status: 200,
			want: `{"members":[{"id":"a","address":"a:7000","voter":true,"leader":true,"self":true}]}`}.check(t, handler)

		node.(*cluster.Node).Close()
		for _, request := range []string{
			"GET /healthz", "GET /readyz", "GET /v1/state/users", "GET /v1/state/users?read=linearizable", "GET /v1/state/users?revision=9",
			`POST /v1/query {"query":1}`, "PUT /v1/state/users 1", "DELETE /v1/state/users", "GET /v1/watch?path=users",
		} {
			response := exchange{request: request}.perform(t, handler)
			if got := decode[problem](t, readAll(t, response.Body)); got.Code != "closed" {
				t.Errorf("%s after Close: %+v", request, got)
			}
		}
	})
}
