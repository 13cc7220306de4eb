package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const mergePatchType = "application/merge-patch+json"

var docPath = tree.Path{"doc"}

// storedJSON returns the item at docPath, formatted by encoding/json.
func storedJSON(t *testing.T, node web.Backend) (text string, revision uint64) {
	t.Helper()
	state, err := node.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	item, _ := state.Get(docPath)
	return jsonText(decode[any](t, item.Value().String())), state.Revision()
}

func jsonText(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// checkMergePatch patches the item at docPath, and expects the result after at most one revision.
func checkMergePatch(t *testing.T, node web.Backend, patch, want string) {
	t.Helper()
	before, revision := storedJSON(t, node)
	response := exchange{request: "PATCH /v1/state/doc " + patch, header: contentType(mergePatchType)}.perform(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
	if got, after := storedJSON(t, node); response.StatusCode != 200 || got != want || after > revision+1 {
		t.Fatalf("%.200s patched with %.200s is %.200s after %d revisions, want %.200s: %s", before, patch, got, after-revision, want, readAll(t, response.Body))
	}
}

func putDoc(t *testing.T, node web.Backend, text string) {
	t.Helper()
	apply(t, node, cluster.Put(docPath, json.RawMessage(text)))
}

func TestMergePatchExamples(t *testing.T) {
	var wide, nulls []string
	for i := range 5000 {
		wide, nulls = append(wide, fmt.Sprintf(`"k%04d":{"a":1}`, i)), append(nulls, fmt.Sprintf(`"k%04d":{"b":null}`, i))
	}
	many := "{" + strings.Join(wide, ",") + "}"
	onReal(t, func(t *testing.T, node web.Backend) {
		for _, test := range [][3]string{
			{`{"a":1,"b":2}`, `{"a":null,"c":null}`, `{"b":2}`},
			{`{"a":1}`, `{"a":null}`, `{}`},
			{`{"a":null}`, `{"b":1}`, `{"a":null,"b":1}`},
			{`{"a":1}`, `null`, `null`},
			{`{"a":1}`, `[null,{"b":null}]`, `[null,{"b":null}]`},
			{`[7,8]`, `{"1":9,"c":null}`, `{"1":9}`},
			{`{"a":[7]}`, `{"a":{}}`, `{"a":{}}`},
			{`{"a":[]}`, `{"a":{"0":1}}`, `{"a":{"0":1}}`},
			{`{"a":"s"}`, `{"a":{"b":{"c":null}}}`, `{"a":{"b":{}}}`},
			{many, "{" + strings.Join(nulls, ",") + "}", many},
		} {
			putDoc(t, node, test[0])
			checkMergePatch(t, node, test[1], test[2])
		}
	})
}

// mergeOracle implements RFC 7396 on the values of encoding/json.
func mergeOracle(target, patch any) any {
	changes, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	object, ok := target.(map[string]any)
	if !ok {
		object = map[string]any{}
	}
	for key, change := range changes {
		object[key] = mergeOracle(object[key], change)
		if change == nil {
			delete(object, key)
		}
	}
	return object
}

func randomDocument(r *rand.Rand, depth int) any {
	switch kind := r.IntN(6); {
	case kind == 0:
		return nil
	case kind == 1 || depth == 0:
		return r.IntN(3)
	case kind == 2:
		return []any{randomDocument(r, depth-1), randomDocument(r, depth-1)}[:r.IntN(3)]
	}
	object := map[string]any{}
	for range r.IntN(4) {
		object[[]string{"0", "1", "a"}[r.IntN(3)]] = randomDocument(r, depth-1)
	}
	return object
}

func TestMergePatchAgreesWithAnOracle(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		r := rand.New(rand.NewPCG(1, 2))
		for range tier.Pick(600, 10_000) {
			putDoc(t, node, jsonText(randomDocument(r, 3)))
			// These writes make arrays with gaps or with other keys, which read as objects.
			switch r.IntN(3) {
			case 0:
				apply(t, node, cluster.Delete(docPath.Child("0")))
			case 1:
				apply(t, node, cluster.Set(docPath.Child("a"), 1))
			}
			before, _ := storedJSON(t, node)
			patch := randomDocument(r, 3)
			checkMergePatch(t, node, jsonText(patch), jsonText(mergeOracle(decode[any](t, before), patch)))
		}
	})
}

// interruptedNode runs a function before its first write.
type interruptedNode struct {
	web.Backend
	interrupt func()
}

func (n interruptedNode) Decide(ctx context.Context, transaction cluster.Transaction) (cluster.Result, error) {
	n.interrupt()
	return n.Backend.Decide(ctx, transaction)
}

func TestMergePatchAppliesToTheStateAtItsCommit(t *testing.T) {
	states := []string{`{}`, `{"a":1}`, `{"a":[]}`, `{"a":[1,2]}`, `{"a":{}}`, `{"a":{"1":1}}`, `{"a":{"0":1,"x":2}}`, `{"a":{"x":1,"y":2}}`, `[1]`, `5`}
	const patch = `{"a":{"x":null,"z":3}}`
	onReal(t, func(t *testing.T, node web.Backend) {
		for _, planned := range states {
			for _, committed := range states {
				putDoc(t, node, planned)
				racing := interruptedNode{node, sync.OnceFunc(func() { putDoc(t, node, committed) })}
				response := exchange{request: "PATCH /v1/state/doc " + patch, header: contentType(mergePatchType)}.perform(t, web.Handler(racing, web.Config{Authorize: policy.Everyone}))
				want := jsonText(mergeOracle(decode[any](t, committed), decode[any](t, patch)))
				if got, _ := storedJSON(t, node); response.StatusCode != 200 || got != want {
					t.Errorf("planned on %s, committed on %s: status %d, %s, want %s", planned, committed, response.StatusCode, got, want)
				}
			}
		}
	})
}

func TestMergePatchRequests(t *testing.T) {
	plain := contentType(mergePatchType + "; charset=utf-8")
	ifMatch := func(tag string) http.Header { return http.Header{"Content-Type": {mergePatchType}, "If-Match": {tag}} }
	runOnReal(t, []exchange{
		{name: "current tag", request: `PATCH /v1/state/users?ttl=1h {"anna":null}`, header: ifMatch(`W/"2"`), status: 200, want: `{"revision":4}`},
		{name: "stale tag", request: `PATCH /v1/state/users {"anna":null}`, header: ifMatch(`"1"`), status: 412, code: "conflict", path: "users"},
		{name: "lost lock", request: `PATCH /v1/state/users?if-held=none:1 {"anna":null}`, header: plain, status: 412, code: "conflict", path: "none"},
		{name: "missing item", request: `PATCH /v1/state/x {"a":null}`, header: plain, status: 404, code: "not_found", path: "x"},
		{name: "root", request: `PATCH /v1/state/ {"none":null}`, header: plain, status: 200, want: `{"revision":4}`},
		{name: "another method", request: `PUT /v1/state/users {"anna":null}`, header: plain, status: 400, code: "invalid", says: "Content-Type"},
	})
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			return func(right web.Right, path tree.Path) bool {
				return right == web.Read || len(path) > 1 && path[1] == "anna"
			}, nil
		}})
		for _, e := range []exchange{
			{name: "above the grant", request: `PATCH /v1/state/users {"bert":null}`, header: plain, status: 403, code: "forbidden"},
			{name: "within the grant", request: `PATCH /v1/state/users/anna {"age":null}`, header: plain, status: 200, want: `{"revision":4}`},
			{name: "plain JSON", request: `PATCH /v1/state/users/anna {"n":null}`, status: 200, want: `{"revision":5}`},
			{name: "result", request: `GET /v1/state/users/anna`, status: 200, want: `{"revision":5,"value":{"n":null},"modified":5,"version":3}`},
		} {
			e.check(t, handler)
		}
	})
}
