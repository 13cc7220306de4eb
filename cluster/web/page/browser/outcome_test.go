//go:build unix

package browser

import (
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestRemovingAnElementKeepsTheArray(t *testing.T) {
	node := embedWith(t, map[string]any{"list": []any{"a", "b", "c", "d"}, "ids": map[string]any{"0": "a", "1": "b", "2": "c"}})
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=list.1")
	v.expand("edit")
	v.push(".edit", "Remove")
	v.see("#confirm", "move up")
	must(node.Set(t.Context(), tree.Path{"list", "4"}, "e"))
	v.answer("yes", "Remove list.1?")
	v.see(".edit .outcome", "Removed")
	wantStored(t, node, `["a","c","d","e"]`, "list")
	v.await(`document.querySelector('.edit textarea').value === '"c"'`)

	// Another element has taken the place of the one that the user means.
	v.push(".edit", "Remove")
	v.see("#confirm")
	must(node.Put(t.Context(), tree.Path{"list"}, []any{"c", "d", "e"}))
	v.answer("yes")
	v.see(".edit .outcome", "Nothing was written", "another client")
	wantStored(t, node, `["c","d","e"]`, "list")

	v.jump("ids.1")
	v.expand("edit")
	v.push(".edit", "Remove")
	v.answer("yes")
	v.see(".edit .outcome", "Removed")
	wantStored(t, node, `{"0":"a","2":"c"}`, "ids")
	v.said.check(t, "412", "404") // the size of an item can be requested just as it is removed
}

func TestRemovingAnElementShowsItsEqualSuccessor(t *testing.T) {
	node := embedWith(t, map[string]any{"list": []any{"a", "a", "b"}})
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=list.0")
	v.expand("edit")
	for _, want := range []string{`["a","b"]`, `["b"]`} {
		before := node.Tree().Revision()
		v.push(".edit", "Remove")
		v.answer("yes")
		v.see(".edit .outcome", fmt.Sprint("Removed at revision ", before+1))
		wantStored(t, node, want, "list")
		v.await(`document.querySelector('.edit textarea').checkVisibility()`)
	}
	v.said.check(t, "404")
}

// Closing the gap would leave each lifetime at its index, with another value.
func TestRemovingAnElementLeavesLifetimesWithTheirValues(t *testing.T) {
	browser := openBrowser(t)
	for _, c := range []struct {
		leased tree.Path
		want   string
	}{
		{tree.Path{"list", "0"}, `[{"v":0},{"v":2}]`},
		{tree.Path{"list", "1"}, `{"0":{"v":0},"2":{"v":2}}`},
		{tree.Path{"list", "2", "v"}, `{"0":{"v":0},"2":{"v":2}}`},
	} {
		element := func(v int) any { return map[string]any{"v": v} }
		node := embedWith(t, map[string]any{"list": map[string]any{"0": element(0), "1": element(1), "2": element(2)}})
		must(node.Apply(t.Context(), cluster.Expire(c.leased, time.Hour)))
		must(node.Put(t.Context(), tree.Path{"list"}, []any{element(0), element(1), element(2)}))
		v := openWindow(t, browser, serveWritable(t, node)+"#path=list.1")
		v.expand("edit")
		v.push(".edit", "Remove")
		v.answer("yes")
		v.see(".edit .outcome", "Removed")
		wantStored(t, node, c.want, "list")
	}
}

func TestOwnChangeIsNotReportedAsAnotherClients(t *testing.T) {
	node := embedWith(t, map[string]any{"a": map[string]any{"n": 1}})
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=a")
	v.expand("edit")
	v.expand("add")
	add := func(key string) {
		t.Helper()
		v.fill(".add input", key)
		v.enter("add", "true")
		v.run(`document.querySelector('.add form').requestSubmit()`)
		v.see(".add .outcome", "Added a."+key)
		v.see("#item pre", key)
	}
	const form = `document.querySelector('.edit textarea').value`

	// A form without a draft follows the user's own changes.
	add("first")
	v.await(form + `.includes('first')`)
	v.openHistory()
	v.revert(node.Tree().Revision(), true)
	v.await(`!` + form + `.includes('first')`)
	v.enter("edit", `{"n": 2}`)
	v.push(".edit", "Save")
	v.see(".edit .outcome", "Saved")

	v.enter("edit", `{"n": 3}`)
	add("second")
	v.push(".edit", "Save")
	v.see(".edit .outcome", "Nothing was written", "your own change")
	v.await(form + ` === '{"n": 3}'`)
	wantStored(t, node, `{"n":2,"second":true}`, "a")

	// A save is applied, but its response is lost.
	v.fill("#search input", "a.n\n")
	v.answer("yes", "Discard")
	v.awaitSelected("n", 2)
	v.expand("edit")
	v.run(`{ const real = fetch; window.fetch = async (url, options) => {
		const response = await real(url, options);
		if (url.includes('transaction') && response.ok) throw new TypeError('Failed to fetch');
		return response;
	} }`)
	v.enter("edit", "4")
	v.push(".edit", "Save")
	v.see(".edit .outcome", "may have been written")
	v.push(".edit", "Save")
	v.see(".edit .outcome", "your own change")
	v.said.check(t, "412")
}

func TestFailedWriteSaysWhetherAnythingWasWritten(t *testing.T) {
	node := embedWith(t, map[string]any{"n": 1})
	must(node.Set(t.Context(), tree.Path{"n"}, 2))
	changed := node.Tree().Revision()
	must(must(recipe.NewQueue(node, tree.Path{"mail"}, recipe.QueueConfig{})).Put(t.Context(), "hello"))
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=n")
	v.expand("edit")
	v.openHistory()
	v.run(`{ const real = fetch; window.fetch = async (url, options) =>
		options?.method === 'POST' && !/query|dry-run/.test(url) ? new Response(window.failure, { status: 504 }) : real(url, options) }`)
	for _, test := range []struct{ body, want string }{
		{`{"status": 504, "code": "timeout", "detail": "context deadline exceeded"}`, "Nothing was written. The cluster did not respond in time"},
		{`{"status": 504, "code": "outcome_unknown", "detail": "context deadline exceeded"}`, "may have been written. Check whether it took effect before you repeat it. Reason"},
		{`{"status": 504, "code": "no_leader", "detail": "no leader"}`, "Nothing was written. Reason: no leader"},
		{`{"code": "timeout"}`, "may have been written"},
		{`{"status": 504, "code": "timeout", "detail": "again"}`, "Nothing was written"},
		{`{"status": 504, "code": "UPSTREAM_TIMEOUT"}`, "may have been written"},
		{`<h1>Gateway Timeout</h1>`, "may have been written. Check whether it took effect before you repeat it. The node did not respond"},
	} {
		v.run(fmt.Sprintf(`void (window.failure = %q)`, test.body))
		v.push(".top", "Overview")
		v.push(".edit", "Save")
		v.see(".edit .outcome", test.want)
		v.revert(changed, true)
		v.see(historyOutcome, test.want)
		v.push(".top", "Recipes")
		v.push("#listing", "mail")
		v.push("#recipe", "Pause")
		v.see("#recipe .outcome", test.want)
	}
	v.run(`void (window.failure = '{"status": 504, "code": "timeout", "detail": "context deadline exceeded"}')`)
	v.push("#recipe", "Waiting")
	v.push("#recipe", "Purge")
	v.answer("yes")
	v.see("#recipe .outcome", "A part of the change may have been written")
	v.said.check(t)
}
