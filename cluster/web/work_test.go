package web_test

import (
	"testing"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

// TestQueriesOverTheWorkLimitAreRejected exceeds the work limit by one item.
func TestQueriesOverTheWorkLimitAreRejected(t *testing.T) {
	node := populated(t)
	for _, e := range []exchange{
		{name: "query", request: `POST /v1/query {"path":"users"}`, status: 413, code: "too_large", says: "exceeds the work limit of 2 items"},
		{name: "watch", request: `GET /v1/watch?path=users`, status: 413, code: "too_large", says: "exceeds the work limit of 2 items"},
	} {
		t.Run(e.name, func(t *testing.T) {
			e.check(t, web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: 2}))
		})
	}
	exchange{request: `POST /v1/query {"query":{"users":{"_":"$count"}}}`, status: 200, want: `{"revision":3,"result":{"users":2},"exists":true}`}.
		check(t, web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: 2}))
	exchange{request: `POST /v1/query {"query":{"_":"$key","where":{"age":{">":40}}},"path":"users"}`, status: 200, want: `{"revision":3,"result":["anna"],"exists":true}`}.
		check(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
}
