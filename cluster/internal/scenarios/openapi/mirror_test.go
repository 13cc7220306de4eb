package openapi

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
)

func TestMirrorServesTheAPIAndReportsWhenItIsCutOff(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		id := c.AddMirror()
		mirror, member := readDescription(t, web.Handler(c.Node(id), web.Config{Authorize: policy.Everyone})), readDescription(t, web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}))
		status := func(d *description) api.Status { return decode[api.Status](t, d.send(200, "GET", "/v1/status", "")) }

		mirror.send(200, "PUT", "/v1/state/n", "1")
		c.Advance(3 * time.Second)
		if s := status(mirror); s.Role != "mirror" || s.Upstream != "a" || s.Staleness != 0 || !s.Ready || s.Mirrors.Count != 0 {
			t.Errorf("status of the mirror: %+v", s)
		}
		if s := status(member); s.Upstream != "" || s.Mirrors.Member != "a" || s.Mirrors.Count != 1 {
			t.Errorf("status of the member: %+v", s)
		}
		for _, d := range []*description{mirror, member} {
			if got := decode[api.Mirrors](t, d.send(200, "GET", "/v1/mirrors?list=true", "")).Mirrors; len(got) != 1 || got[0].ID != id || got[0].Revision != 1 {
				t.Errorf("mirrors: %+v", got)
			}
		}
		for _, request := range []string{
			`POST /v1/members {"id":"d","address":"d:7000"}`, `PATCH /v1/members/a {"voter":true}`, `PATCH /v1/members/a {"voter":false}`,
			`PATCH /v1/members/a {"leader":true}`, `DELETE /v1/members/a`, `PUT /v1/settings {"voters":5}`,
		} {
			wantInvalid(t, mirror.handler, request, "a mirror cannot change the membership")
		}

		c.Partition(id)
		c.Advance(time.Minute)
		if s := status(mirror); s.Upstream != "" || s.Staleness < 60 || s.Staleness > 62 || s.Ready {
			t.Errorf("status after a minute without a member: %+v", s)
		}
		mirror.send(200, "GET", "/healthz", "")
		mirror.send(200, "GET", "/v1/state/n", "")
		if body := mirror.send(503, "GET", "/readyz", ""); !strings.Contains(body, "state is 1m") {
			t.Errorf("/readyz does not give the age of the state: %s", body)
		}
	})
}
