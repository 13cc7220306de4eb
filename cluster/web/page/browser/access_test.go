//go:build unix

package browser

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/tree"
)

// reading returns an Authorize that grants only web.Read, on the paths for which may returns true.
func reading(may func(tree.Path) bool) func(*http.Request) (web.Rights, error) {
	return func(*http.Request) (web.Rights, error) {
		return func(right web.Right, path tree.Path) bool { return right == web.Read && may(path) }, nil
	}
}

func TestRestrictedUserKeepsTheWholeSubtree(t *testing.T) {
	node := embedWith(t, map[string]any{
		"teams": map[string]any{"red": map[string]any{"anna": map[string]any{"age": 41}, "bert": map[string]any{"town": "Ulm"}}, "blue": 1},
		"news":  map[string]any{"today": "rain"},
	})
	var revoked atomic.Bool
	url := serve(t, node, web.Config{Authorize: reading(func(path tree.Path) bool {
		return len(path) > 0 && path[0] == "news" || len(path) > 1 && slices.Equal(path[:2], tree.Path{"teams", "red"}) && !revoked.Load()
	})}, page.Config{})
	v := openWindow(t, openBrowser(t), url+"#path=teams.red.anna.age")
	v.awaitSelected("age", 41)
	v.awaitLive()
	v.see(`#tree > [data-key="bert"]`)
	v.push("#item", "Add to watch list")

	v.jump("teams.red.bert.town")
	v.see(`#tree [aria-selected]`, "town")
	v.see(`#tree > [data-key="anna"]`)
	must(node.Set(t.Context(), tree.Path{"teams", "red", "anna", "age"}, 42))
	v.see("#watched li", "42")
	v.fill("#search input", "42")
	v.see("#found", "teams.red.anna.age")
	v.fill("#search input", "teams.red.bert\n")
	v.see(`#tree [aria-selected]`, "bert")

	// A path that the user may not read leaves the tree as it is.
	v.push("#item nav", "teams")
	v.see("#item .facts", "permission denied")
	must(node.Set(t.Context(), tree.Path{"teams", "red", "cleo"}, 1))
	v.see(`#tree > [data-key="cleo"]`)
	v.awaitLive()

	// The watch list follows an item outside the subtree that is shown, for as long as it may.
	v.jump("news.today")
	v.see(`#tree > [data-key="today"]`)
	v.awaitLive()
	must(node.Set(t.Context(), tree.Path{"teams", "red", "anna", "age"}, 43))
	v.see("#watched li", "43")
	revoked.Store(true)
	v.see("#watched li", "no permission")
	v.said.check(t, "403")
}

func TestReaderWithoutHistoryStaysLiveThroughAgedStreams(t *testing.T) {
	node := embedWith(t, map[string]any{"n": 0})
	api := web.Config{Authorize: reading(func(tree.Path) bool { return true }), MaxStreamAge: time.Second}
	v := openWindow(t, openBrowser(t), serve(t, node, api, page.Config{})+"#path=n")
	v.awaitLive()
	v.countRequests()
	v.fill("#query input", "n\n")
	v.openHistory()
	v.see("#item .note", `permission "history"`)
	v.run(`{
		window.labels = [];
		const indicator = document.querySelector('#connection');
		new MutationObserver(() => labels.push(indicator.textContent)).observe(indicator, { childList: true });
	}`)
	for n, text := range []string{"1", "2", "3"} {
		v.run(`void (window.before = requests.length)`)
		v.await(`['only-revisions', 'text=n'].every((part) => requests.slice(before).some((url) => url.includes(part)))`)
		must(node.Set(t.Context(), tree.Path{"n"}, n+1))
		v.awaitSelected("n", n+1)
		v.see("#query pre", text)
	}
	if got := v.text(`String(labels.includes('disconnected'))`); got != "false" {
		t.Error("the end of an aged stream was shown as a lost connection")
	}
	if got := v.text(`String(requests.filter((url) => url.includes('v1/history')).length)`); got != "1" {
		t.Errorf("the page has asked for the forbidden history %s times, want 1", got)
	}
	v.said.check(t, "403")
}

func TestServiceWithoutAuthorizeNamesTheRemedy(t *testing.T) {
	v := openWindow(t, openBrowser(t), serve(t, embedWith(t, map[string]any{"n": 0}), web.Config{}, page.Config{}))
	v.see("#banner", "refuses all requests", "web.Config.Authorize", "policy.Local")
	v.await(`!document.querySelector('#token').open`)
	v.said.check(t, "401")
}
