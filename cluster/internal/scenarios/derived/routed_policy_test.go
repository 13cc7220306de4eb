package derived

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestRoutedWatchOverHTTPObeysThePolicy(t *testing.T) {
	for name, test := range map[string]struct {
		// After the first events, the caller may read only readable, and the child "b" becomes child.
		readable string
		child    any
		allowed  bool
	}{
		"permitted entry":           {"data", map[string]any{"team": "red", "note": "secret"}, true},
		"revoked right":             {"other", map[string]any{"team": "red", "note": "secret"}, false},
		"permitted link":            {"", tree.LinkValue(target), true},
		"entry is a link":           {"data", tree.LinkValue(target), false},
		"filter's field is a link":  {"data", map[string]any{"team": tree.LinkValue(target.Child("team")), "note": "secret"}, false},
		"selected entry has a link": {"data", map[string]any{"team": "red", "note": tree.LinkValue(target.Child("note"))}, false},
	} {
		t.Run(name, func(t *testing.T) {
			onEmptyCluster(t, func(e *example) {
				addCrowd(e.T, e.node)
				handler, grant := handlerWithPolicy(e.node)
				grant("data")
				since := scenarios.MustApply(e, e.node, cluster.Put(target, map[string]any{"team": "red", "note": "secret"}),
					cluster.Put(root.Child("a"), map[string]any{"team": "blue", "note": "public"})).Revision
				watch := "/v1/watch?text=" + url.QueryEscape(root.String()+`[team = "red"] {note}`)
				streams := map[string]func() string{"open": e.stream(handler, watch), "every change": e.stream(handler, watch+"&every=true")}
				scenarios.MustApply(e, e.node, cluster.Put(root.Child("a", "team"), "red"))
				for name, read := range streams {
					if text := read(); !strings.Contains(text, "public") {
						e.Fatalf("the stream %q lacks the entry that moved into it: %s", name, text)
					}
				}
				grant(test.readable)
				scenarios.MustApply(e, e.node, cluster.Put(root.Child("b"), test.child))
				streams["new"] = e.stream(handler, watch)
				scenarios.MustApply(e, e.node, cluster.Delete(root.Child("b")))
				streams["resumed"] = e.stream(handler, fmt.Sprint(watch, "&every=true&since=", since))
				for name, read := range streams {
					if text := read(); strings.Contains(text, "secret") != test.allowed || strings.Contains(text, "forbidden") == test.allowed {
						e.Errorf("allowed is %t, but the stream %q has: %s", test.allowed, name, text)
					}
				}
			})
		})
	}
}

// handlerWithPolicy serves each request as one caller, which may read only the path that was last passed to grant, and its past.
func handlerWithPolicy(node *cluster.Node) (_ http.Handler, grant func(path string)) {
	var current atomic.Pointer[policy.Policy]
	handler := web.Handler(node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) { return current.Load().Authorize(r) }})
	grant = func(path string) {
		current.Store(scenarios.Must(policy.Parse(fmt.Appendf(nil, `{"agent": {"token": %q, "may": {%q: ["read", "history"]}}}`, policy.SumOf("token"), path))))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer token")
		handler.ServeHTTP(w, r)
	}), grant
}

// stream starts a request, and returns a function that returns its response so far.
func (e *example) stream(handler http.Handler, target string) func() string {
	var response strings.Builder
	e.running.Go(func() {
		for line := range lines(e.ctx, handler, target) {
			e.locked(func() { fmt.Fprintf(&response, "%s\n", line) })
		}
	})
	e.cluster.Advance(time.Second)
	return func() (text string) {
		e.cluster.Advance(time.Second)
		e.locked(func() { text = response.String() })
		return text
	}
}
