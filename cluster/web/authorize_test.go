package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// guest authenticates only the caller "guest", who may read the item mine with its history, and write to the box in it.
func guest(r *http.Request) (web.Rights, error) {
	if r.Header.Get("Authorization") != "guest" {
		return nil, fmt.Errorf("%w: say that you are the guest", web.ErrUnauthenticated)
	}
	return func(right web.Right, path tree.Path) bool {
		return (right == web.Read || right == web.History) && path.HasPrefix(tree.Path{"mine"}) || right <= web.Write && path.HasPrefix(tree.Path{"mine", "box"})
	}, nil
}

var asGuest = http.Header{"Authorization": {"guest"}}

// withSecret runs a test on a real node that has the items mine and secret, written at revisions 4 and 5.
// A link in mine points to the secret.
func withSecret(t *testing.T, test func(t *testing.T, node web.Backend)) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"secret"}, map[string]any{"code": 7}))
		apply(t, node, cluster.Set(tree.Path{"mine"}, map[string]any{
			"n": 1, "box": map[string]any{"x": 1}, "own": tree.LinkValue(tree.Path{"mine", "box"}), "link": tree.LinkValue(tree.Path{"secret"}),
		}))
		test(t, node)
	})
}

// rejected lists requests that exceed the guest's permissions.
var rejected = []struct{ name, request string }{
	{"get beside", "GET /v1/state/secret"},
	{"get above", "GET /v1/state/"},
	{"get of what is missing", "GET /v1/state/none/there"},
	{"get of one that begins alike", "GET /v1/state/mine2"},
	{"query beside", `POST /v1/query {"path":"secret"}`},
	{"query from the root", `POST /v1/query {"query":{"mine":{"n":1}}}`},
	{"query through a link", `POST /v1/query {"query":{"link":{"code":1}},"path":"mine"}`},
	{"query of leaves through a link", `POST /v1/query {"query":1,"path":"mine.link"}`},
	{"query of the root from within", `POST /v1/query {"query":{"#":{"secret":1}},"path":"mine"}`},
	{"query with a wildcard", `POST /v1/query {"query":{"_":{"code":1},"match":"**"},"path":"mine"}`},
	{"condition through a link that holds", `POST /v1/query {"query":{"_":"$key","where":{"code":7}},"path":"mine"}`},
	{"condition through a link that does not", `POST /v1/query {"query":{"_":"$key","where":{"code":8}},"path":"mine"}`},
	{"children beside", "GET /v1/children?path=secret"},
	{"children of the root", "GET /v1/children"},
	{"search above", "GET /v1/search?text=7"},
	{"revisions of the root", "GET /v1/watch?path=&only-revisions=true"},
	{"survey", "GET /v1/survey"},
	{"mirrors", "GET /v1/mirrors"},
	{"watch beside", "GET /v1/watch?path=secret"},
	{"watch through a link", `GET /v1/watch?path=mine&query={%22link%22:1}`},
	{"write beside", "PUT /v1/state/secret 1"},
	{"write where it may read", "PUT /v1/state/mine/n 2"},
	{"remove above", "DELETE /v1/state/mine"},
	{"write while a secret is there", "PUT /v1/state/mine/box/y?while=secret 1"},
	{"write while a secret is held", "PUT /v1/state/mine/box/y?if-held=secret:4 1"},
	{"transaction beside", `POST /v1/transaction {"then":[{"set":"mine.box.y","value":1},{"delete":"secret"}]}`},
	{"transaction in its other branch", `POST /v1/transaction {"if":[{"missing":"mine"}],"then":[],"else":[{"add":"secret.code","value":0}]}`},
	{"transaction for later", `POST /v1/transaction {"then":[{"on-leave":"mine.box.x","make":[{"set":"secret","value":1}]}]}`},
	{"transaction that keeps with a secret", `POST /v1/transaction {"then":[{"keep-while":"mine.box.x","keeper":"secret"}]}`},
	{"status", "GET /v1/status"},
	{"members", "GET /v1/members"},
	{"outcome", `POST /v1/outcome {"write":"1-1"}`},
}

func TestCallerIsRejectedWithoutPermission(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: guest})
		before := node.Status().Digest
		for _, r := range rejected {
			exchange{name: r.name, request: r.request, header: asGuest, status: 403, code: "forbidden", says: "permission denied"}.check(t, handler)
		}
		if node.Status().Digest != before {
			t.Error("a rejected request has changed the tree")
		}
	})
}

func TestCallerMayDoWhatItHasARightTo(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: guest})
		for _, e := range []exchange{
			{name: "get", request: "GET /v1/state/mine/n", status: 200, want: `{"revision":5,"value":1,"modified":5,"version":1}`},
			{name: "query of a whole value, in which the link is one", request: `POST /v1/query {"path":"mine.link"}`, status: 200,
				want: `{"revision":5,"result":{"_":"$ref","path":"secret"},"exists":true}`},
			{name: "query through a link to what it may read", request: `POST /v1/query {"query":{"own":{"x":1}},"path":"mine"}`, status: 200,
				want: `{"revision":5,"result":{"own":{"x":1}},"exists":true}`},
			{name: "write", request: "PUT /v1/state/mine/box/x 2", status: 200, want: `{"revision":6}`},
			{name: "transaction", request: `POST /v1/transaction {"if":[{"equals":"mine.n","value":1},{"matches":{"_":"$at","path":"mine.n"},"result":1}],` +
				`"then":[{"set":"mine.box.y","value":1},{"expire":"","ttl":"1h"}]}`, status: 200, want: `{"revision":7,"else":false,"results":[null,null]}`},
		} {
			e.header = asGuest
			e.check(t, handler)
		}
	})
}

// TestConditionsAreNoOracle checks that the response does not reveal whether a condition on a secret
// holds.
func TestConditionsAreNoOracle(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: guest})
		for _, condition := range []string{
			`{"exists":"secret"}`, `{"missing":"secret"}`, `{"exists":"none"}`, `{"equals":"secret.code","value":7}`, `{"equals":"secret.code","value":8}`,
			`{"unmodified":"secret","since":4}`, `{"item-unmodified":"secret","since":1}`, `{"held":"secret","token":4}`, `{"held":"secret","token":3}`,
			`{"matches":{"link":{"code":1}},"path":"mine","result":{"link":{"code":7}}}`, `{"matches":{"link":{"code":1}},"path":"mine","result":1}`,
			`{"matches":{"secret":1},"result":1}`,
		} {
			request := `POST /v1/transaction {"if":[` + condition + `],"then":[],"else":[]}`
			exchange{name: condition, request: request, header: asGuest, status: 403, code: "forbidden"}.check(t, handler)
		}
	})
}

func TestUnauthenticatedCallerGetsOnlyProbes(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: guest})
		for _, r := range rejected {
			header := exchange{name: r.name, request: r.request, status: 401, code: "unauthenticated", says: "say that you are the guest"}.check(t, handler)
			if header.Get("WWW-Authenticate") != `Bearer realm="gstate"` {
				t.Errorf("%s: header %v", r.name, header)
			}
		}
		for _, suffix := range []string{"", "/node"} {
			exchange{request: "GET /healthz" + suffix, status: 200, want: `{"status":"ok"}`}.check(t, handler)
			exchange{request: "GET /readyz" + suffix, status: 200, want: `{"status":"ready"}`}.check(t, handler)
		}
	})
}

// forbidden is the final event of a stream whose caller has lost permission.
const forbidden = "event: error\ndata: {\"type\":\"about:blank\",\"title\":\"Forbidden\",\"status\":403,\"code\":\"forbidden\",\"detail\":"

func TestWatchEndsWhenALinkLeadsOutOfTheRights(t *testing.T) {
	for _, parameters := range []string{"", "&every=true", "&changes=true", "&only-changes=true", "&delta=true"} {
		withSecret(t, func(t *testing.T, node web.Backend) {
			client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: guest})})
			w := watch(t, client, `/v1/watch?path=mine&query={%22own%22:1}`+parameters, asGuest)
			w.expect("id: 5\ndata: {\"revision\":5,\"result\":{\"own\":{\"x\":1}},\"exists\":true,\"synced\":true}\n")
			apply(t, node, cluster.Set(tree.Path{"mine", "own"}, tree.LinkValue(tree.Path{"secret"})))
			const detail = "\"permission denied: the query follows a link or \\\"#\\\" to a path that the caller may not read\"}\n"
			w.expect(forbidden+detail, "EOF")
		})
	}
}

// TestIdleWatchDoesNotLeakALinkTarget guards against a side channel: if a watch were rejected
// only when a condition on a secret holds, bisection would reveal the secret.
func TestIdleWatchDoesNotLeakALinkTarget(t *testing.T) {
	const query = `/v1/watch?path=mine&query={%22_%22:%22$key%22,%22where%22:{%22x%22:%22guess%22}}`
	for _, parameters := range []string{"", "&every=true"} {
		withSecret(t, func(t *testing.T, node web.Backend) {
			apply(t, node, cluster.Replace(tree.Path{"mine"}, map[string]any{"n": 1}))
			client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: guest})})
			w := watch(t, client, query+parameters, asGuest)
			w.expect("id: 6\ndata: {\"revision\":6,\"result\":[],\"exists\":true,\"synced\":true}\n")
			apply(t, node, cluster.Set(tree.Path{"mine", "own", "x"}, tree.LinkValue(tree.Path{"secret"})))
			if frame := w.frame(); !strings.HasPrefix(frame, forbidden) {
				t.Errorf("with %q the watch continues: %q", parameters, frame)
			}
			apply(t, node, cluster.Delete(tree.Path{"mine", "own"}))
			later := watch(t, client, query+parameters+"&since=7", asGuest)
			if parameters == "" {
				later.expect("id: 8\ndata: {\"revision\":8,\"result\":[],\"exists\":true,\"synced\":true,\"reset\":true}\n")
			} else if later.response.StatusCode != http.StatusForbidden {
				t.Errorf("with %q the watch resumes from there: %s", parameters, later.response.Status)
			}
		})
	}
}

// TestResumedWatchDoesNotLeakAnOldLinkTarget resumes from a revision that the caller never saw.
func TestResumedWatchDoesNotLeakAnOldLinkTarget(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Delete(tree.Path{"mine", "link"}))
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: guest})})
		w := watch(t, client, `/v1/watch?path=mine&query={%22link%22:1}&changes=true&since=5`, asGuest)
		w.expect("id: 6\ndata: {\"revision\":6,\"result\":{},\"exists\":true,\"synced\":true,\"reset\":true}\n")
	})
}

func TestWatchEndsWithTheRightToSeeIt(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		var revoked atomic.Bool
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
			if revoked.Load() {
				return nil, web.ErrUnauthenticated
			}
			return guest(r)
		}})})
		w := watch(t, client, "/v1/watch?path=mine.n", asGuest)
		w.expect("id: 5\ndata: {\"revision\":5,\"result\":1,\"exists\":true,\"synced\":true}\n")
		revoked.Store(true)
		apply(t, node, cluster.Set(tree.Path{"mine", "n"}, 2))
		w.expect("event: error\ndata: {\"type\":\"about:blank\",\"title\":\"Unauthorized\",\"status\":401,\"code\":\"unauthenticated\",\"detail\":\"authentication failed\"}\n", "EOF")
	})
}
