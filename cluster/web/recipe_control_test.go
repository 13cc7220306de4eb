package web_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// expectAs performs requests, each followed by a part of its response.
func expectAs(t *testing.T, handler http.Handler, token string, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := askAs(t, handler, token, pairs[i]); !strings.Contains(got, pairs[i+1]) {
			t.Errorf("%s as %q: %.600s, want %s", pairs[i], token, got, pairs[i+1])
		}
	}
}

func TestRecipeRoutesFollowThePolicy(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		h := withPolicy(t, node, "read q", "write q")
		open := web.Handler(node, web.Config{Authorize: policy.Everyone})
		expectAs(t, open, "", `POST /v1/queue/put {"path":"q","value":1}`, `0002-0000`, `POST /v1/queue/take {"path":"q"}`, `"token":3`)
		const task = `"path":"q","key":"0000000000000002-0000","token":3`
		for route, body := range map[string]string{
			"lock/break": `"path":"q"`, "queue/pause": `"path":"q"`, "schedule/run": `"path":"q"`, "queue/take": `"path":"q"`, "queue/ack": task,
			"queue/put": `"path":"q","value":1`, "queue/purge": `"path":"q","state":"dead"`,
		} {
			expectAs(t, h, "read q", "POST /v1/"+route+" {"+body+"}", "forbidden")
		}
		const bury = `POST /v1/queue/fail {` + task + `,"give_up":true,"dead_letters":"private"}`
		expectAs(t, h, "write q", bury, "forbidden",
			`POST /v1/queue/ack {`+task+`,"then":[{"set":"data","value":2}]}`, "forbidden",
			`POST /v1/queue/ack {`+task+`,"then":[{"consume":"q","kind":"queue"}]}`, "forbidden")
		expectAs(t, open, "", bury, "200 ", "GET /v1/recipe?path=q", `"dead":1`)
		expectAs(t, h, "write q", "GET /v1/recipe?path=q", `"dead":0`, "GET /v1/queue/tasks?path=q", `"tasks":[]`,
			"GET /v1/recipe?path=data", "forbidden", "GET /v1/queue/tasks?path=data", "forbidden", "GET /v1/recipes?state=true", "forbidden",
			`POST /v1/queue/retry {"path":"q","all":true}`, "forbidden", `POST /v1/queue/cancel {"path":"q","key":"0000000000000002-0000"}`, "forbidden")
	})
}

func TestRecipeRoutesNameTheBadInput(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		expectAs(t, web.Handler(node, web.Config{Authorize: policy.Everyone}), "",
			"GET /v1/recipe", "parameter path", "GET /v1/recipes?state=x", "neither true nor false", "GET /v1/recipe?path=data", "wrong_kind",
			"GET /v1/queue/tasks?path=q&after=x", "after is", "GET /v1/queue/tasks?path=q&state=x", "state is", "GET /v1/queue/tasks?path=q&limit=0", "limit is",
			`POST /v1/lock/break {"path":""}`, "below the root", `POST /v1/lock/break {"path":"l","token":"7"}`, "fencing token",
			`POST /v1/queue/retry {"path":"q"}`, "either", `POST /v1/queue/cancel {"path":"q","key":7}`, "key 7 is not a string",
			`POST /v1/queue/put {"path":"q","value":1,"delay":"-1h"}`, "must not be negative",
			`POST /v1/queue/put {"path":"q","value":1,"at":"noon"}`, "not a time", `POST /v1/queue/put {"path":"data","value":1}`, "wrong_kind",
			`POST /v1/queue/take {"path":"q","wait":"2m"}`, "invalid: wait", `POST /v1/queue/take {"path":"q","ttl":"1ms"}`, "minimum",
			`POST /v1/queue/take {"path":"q","max_deliveries":0}`, "above 0", `POST /v1/queue/take {"path":"data","wait":"0s"}`, "wrong_kind",
			`POST /v1/queue/ack {"path":"q","key":"k","token":0}`, "not_found", `POST /v1/queue/extend {"path":"q","key":"k","token":99,"ttl":"9s"}`, "not_found")
		if node.Tree().Revision() != 1 {
			t.Error("a rejected request has changed the tree")
		}
	})
}

func TestListingsBoundAndTolerateMalformedItems(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		long := strings.Repeat("<", 100_000)
		odd := map[string]any{"": nil, "1": []any{1}, "x": map[string]any{"value": long, "reason": long, "deliveries": "x", "count": 2}, "0": long}
		for _, kind := range []string{"lock", "semaphore", "queue", "schedule", "partitions", "barrier", "members", "reaction", "counter", "own"} {
			for name, value := range map[string]any{"leaf": long, "array": []any{1}, "object": map[string]any{
				"tasks": odd, "taken": 1, "dead": odd, "line": odd, "limit": -1, "instances": odd, "owners": odd, "dead-at-1": `"`, "cursor": "x",
				"delayed": map[string]any{"": 1, "9223372036854775807": map[string]any{"tasks": odd}},
				"status":  map[string]any{"next": "9999-12-31T23:59:59-20:00", "last": map[string]any{"time": "0000-01-01T00:00:00+20:00", "error": long}},
			}} {
				if path := (tree.Path{kind, name}); name != "object" || strings.Contains("lock semaphore queue schedule partitions", kind) {
					applyAll(t, node, cluster.Declare(cluster.Recipe{Path: path, Kind: kind}), cluster.Put(path, value))
				}
			}
		}
		h := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for _, target := range []string{"recipes?state=true", "recipe?path=partitions.object", "queue/tasks?path=queue.object", "queue/tasks?path=queue.leaf"} {
			if got := askAs(t, h, "", "GET /v1/"+target); !strings.HasPrefix(got, "200") || len(got) > 30_000 {
				t.Errorf("%s: %d bytes: %.300s", target, len(got), got)
			}
		}
		for _, state := range []string{"waiting", "delayed", "dead"} {
			expectAs(t, h, "", `POST /v1/queue/purge {"path":"queue.object","state":"`+state+`"}`, `"affected":4`)
		}
	})
}

// doubtfulNode loses the outcome of each Apply.
type doubtfulNode struct{ *cluster.Node }

func (n doubtfulNode) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	_, _ = n.Node.Apply(ctx, ops...)
	return cluster.Result{}, cluster.ErrOutcomeUnknown
}

func TestRepetitionOfAnInterruptedBreakSparesTheNextHolder(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		lock := tree.Path{"lock"}
		for _, entry := range []tree.Path{lock.Child("first"), lock.Child("second")} {
			applyAll(t, node, cluster.Insert(entry, true), cluster.Expire(entry, time.Hour), cluster.Consume(recipe.LockAt(lock)))
		}
		exhaustQuota(t, node)
		request := exchange{request: `POST /v1/lock/break {"path":"lock"}`, header: http.Header{"Idempotency-Key": {"k"}}}
		first, second := request.perform(t, web.Handler(doubtfulNode{node}, web.Config{Authorize: policy.Everyone})), request.perform(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
		if item, _ := node.Tree().Get(lock); item.Len() != 1 || first.StatusCode != 504 || second.StatusCode != 200 {
			t.Errorf("the lock has %v after the statuses %d and %d", item.Value(), first.StatusCode, second.StatusCode)
		}
	})
}
