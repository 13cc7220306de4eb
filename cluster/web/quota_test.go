package web_test

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestQuotas(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for _, e := range []exchange{
			{name: "none", request: "GET /v1/quotas", status: 200, want: `{"quotas":[]}`},
			{name: "set", request: `PUT /v1/quotas {"path":["new"],"items":2,"bytes":90}`, status: 200, want: `{"revision":3}`},
			{name: "half of it", request: `PUT /v1/state/new {"a":1}`, status: 200, want: `{"revision":4}`},
			{name: "listed", request: "GET /v1/quotas", status: 200, want: `{"quotas":[{"path":"new","quota":{"items":2,"bytes":90,"children":0},"usage":{"items":1,"bytes":12,"children":1},"share":0.5}]}`},
			{name: "no path", request: `PUT /v1/quotas {"items":2}`, status: 400, code: "invalid", says: `"path" is missing`},
			{name: "no limit", request: `PUT /v1/quotas {"path":"a","items":0}`, status: 400, code: "invalid", says: "a positive integer"},
			{name: "an unknown limit", request: `PUT /v1/quotas {"path":"a","size":1}`, status: 400, code: "invalid", says: "size"},
			{name: "exceeded", request: `PUT /v1/state/new {"a":1,"b":2,"c":3}`, status: 507, code: "quota", path: "new", says: "new would have 3 items, but its quota allows 2"},
			{name: "a pattern", request: `PUT /v1/quotas {"pattern":"new.*","bytes":18}`, status: 200, want: `{"revision":4}`},
			{name: "the path's quota removed", request: `PUT /v1/quotas {"path":"new"}`, status: 200, want: `{"revision":4}`},
			{name: "matches listed", request: "GET /v1/quotas", status: 200, want: `{"quotas":[],"patterns":[{"pattern":"new.*","quota":{"items":0,"bytes":18,"children":0},"matches":1,` +
				`"fullest":[{"path":"new.a","quota":{"items":0,"bytes":18,"children":0},"usage":{"items":0,"bytes":9,"children":0},"share":0.5}]}]}`},
			{name: "a match exceeded", request: `PUT /v1/state/new/b [1,2,3]`, status: 507, code: "quota", path: "new.b", says: "new.b would have"},
			{name: "a move from the pattern", request: `POST /v1/move {"from":"new","to":"old"}`, status: 409, code: "wrong_kind", says: "new.* has a quota"},
			{name: "both", request: `PUT /v1/quotas {"path":"a","pattern":"a.*"}`, status: 400, code: "invalid", says: "not both"},
			{name: "no string", request: `PUT /v1/quotas {"pattern":["a","*"]}`, status: 400, code: "invalid", says: "must be a string"},
			{name: "no wildcard", request: `PUT /v1/quotas {"pattern":"a"}`, status: 400, code: "invalid", path: "a", says: "no unquoted *"},
			{name: "any depth", request: `PUT /v1/quotas {"pattern":"a.**"}`, status: 400, code: "invalid", says: "** is not allowed"},
			{name: "the pattern removed", request: `PUT /v1/quotas {"pattern":"new.*"}`, status: 200, want: `{"revision":4}`},
			{name: "none again", request: "GET /v1/quotas", status: 200, want: `{"quotas":[]}`},
		} {
			e.check(t, handler)
		}
	})
}

// noMatchVisits fails the test on each call that takes time in proportion to the matches of a pattern.
type noMatchVisits struct {
	web.Backend
	t *testing.T
}

func (n noMatchVisits) Metrics() []cluster.Metric {
	n.t.Error("Metrics is called")
	return nil
}

func (n noMatchVisits) QuotaPatterns() []cluster.QuotaPattern {
	n.t.Error("QuotaPatterns is called")
	return nil
}

func TestStatusAndMovesVisitNoMatches(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.SetQuotaPattern("t.*", cluster.Quota{Items: 9}))
		apply(t, node, cluster.Set(tree.Path{"t"}, map[string]int{"a": 1, "*": 2}))
		for _, test := range []struct {
			method, target, body string
			status               int
		}{
			{"GET", "/v1/status", "", 200},
			{"POST", "/v1/move", `{"from":"t.a","to":"t.b"}`, 200},
			{"POST", "/v1/move", `{"from":["t","*"],"to":"t.c"}`, 200},
			{"POST", "/v1/move", `{"from":"t","to":"u"}`, 409},
		} {
			status, text := responseTo(noMatchVisits{node, t}, func(web.Right, tree.Path) bool { return true }, test.method, test.target, test.body)
			if status != test.status {
				t.Errorf("%s %s: status %d, %s", test.target, test.body, status, text)
			}
		}
	})
}

func TestTenantLearnsNoOtherMatch(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"rival"}, []int{1, 2, 3}))
		apply(t, node, cluster.SetQuotaPattern("*", cluster.Quota{Items: 1}))
		for _, test := range []struct {
			method, target, body string
			status               int
		}{
			{"GET", "/v1/quotas", "", 403},
			{"GET", "/metrics", "", 200},
			{"PUT", "/v1/quotas", `{"pattern":"mine.*"}`, 403},
			{"PUT", "/v1/state/mine", "[1,2]", 507},
			{"PUT", "/v1/state/mine", "[1]", 200},
		} {
			status, text := responseTo(node, writesMine, test.method, test.target, test.body)
			if status != test.status || strings.Contains(text, "rival") {
				t.Errorf("%s %s: status %d, %s", test.method, test.target, status, text)
			}
		}
	})
}
