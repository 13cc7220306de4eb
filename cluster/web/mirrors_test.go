package web_test

import (
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

// mirroredNode is a node with a fixed list of mirrors.
type mirroredNode struct {
	web.Backend
	reports []cluster.MirrorReport
}

func (n mirroredNode) Mirrors(context.Context) []cluster.MirrorReport { return n.reports }

func TestMirrorsAreSummarizedByMember(t *testing.T) {
	exchange{request: "GET /v1/mirrors?list=true", status: 200, want: `{"members":[]}`}.check(t, web.Handler(newFakeNode(), web.Config{Authorize: policy.Everyone}))

	handler := web.Handler(mirroredNode{newFakeNode(), []cluster.MirrorReport{
		{ID: "x", Member: "b", Address: "h:1", Version: "v1", KnownLevel: 3, Revision: 5, Behind: 7, Delay: time.Second / 2},
		{ID: "y", Member: "a"},
		{ID: "z", Member: "b", Behind: 2, Delay: 2 * time.Second, Zone: "west"},
	}}, web.Config{Authorize: policy.Everyone})
	const summary = `{"members":[{"member":"a","count":1,"behind":0,"delay":0},{"member":"b","count":2,"behind":7,"delay":2}]`
	for _, e := range []exchange{
		{request: "GET /v1/mirrors", status: 200, want: summary + `}`},
		{request: "GET /v1/mirrors?list=true", status: 200, want: summary + `,"mirrors":[` +
			`{"id":"x","member":"b","address":"h:1","version":"v1","known_level":3,"revision":5,"behind":7,"delay":0.5},` +
			`{"id":"y","member":"a","address":"","version":"","known_level":0,"revision":0,"behind":0,"delay":0},` +
			`{"id":"z","member":"b","address":"","version":"","known_level":0,"revision":0,"behind":2,"delay":2,"zone":"west"}]}`},
		{request: "GET /v1/mirrors?list=all", status: 400, code: "invalid", says: "list"},
	} {
		e.check(t, handler)
	}
}
