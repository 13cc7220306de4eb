//go:build unix

package browser

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func TestChangeOfAnArrayIsShownAndRevertedAsAWhole(t *testing.T) {
	list := tree.Path{"list"}
	node := embedWith(t, map[string]any{"list": []string{"<b>a</b>", "b", "c"}, "ids": map[string]int{"0": 1, "1": 1}})
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	v.openHistory()
	for _, selected := range []string{"list", "list.2", "list.0"} {
		must(node.Put(t.Context(), list, []string{"b", "c"}))
		v.run(`void (location.hash = '#path=` + selected + `')`)
		v.await(`[...document.querySelectorAll('#item nav button')].map((step) => step.textContent).join('.') === 'root.` + selected + `'`)
		v.see(".history li:first-child", `list ["<b>a</b>","b","c"] ["b","c"]`)
		if selected == "list.2" {
			picture(t, v, "history-array")
		}
		question := v.revert(node.Tree().Revision(), true)
		if !strings.HasPrefix(question, "Revert list to") {
			t.Errorf("at %s, the question is %q", selected, question)
		}
		v.see(historyOutcome, "Reverted")
		wantStored(t, node, `["<b>a</b>","b","c"]`, "list")
	}

	must(node.Set(t.Context(), list.Child("2"), "d"))
	v.see(".history li:first-child", `list.2 "c" "d"`)
	must(node.Set(t.Context(), list.Child("2"), "c"))

	// An element alone would come back as the child of an object.
	must(node.Apply(t.Context(), cluster.Remove(list)))
	v.revert(node.Tree().Revision(), true)
	v.see("#item pre", "<b>a</b>")
	wantStored(t, node, `["<b>a</b>","b","c"]`, "list")

	// The numeric keys of an object are no indexes.
	must(node.Put(t.Context(), tree.Path{"ids"}, map[string]int{"0": 2, "1": 2}))
	v.jump("ids.1")
	v.revert(node.Tree().Revision(), true)
	v.see(historyOutcome, "Reverted")
	wantStored(t, node, `{"0":2,"1":1}`, "ids")

	long := strings.Fields(strings.Repeat("same ", 50) + "gone last")
	must(node.Put(t.Context(), list, long))
	must(node.Put(t.Context(), list, append(long[:50:50], "last")))
	v.jump("list")
	v.see(".history li:first-child", `list […,"gone","last"] […,"last"]`)
	v.said.check(t, goneBeforeMeasured)
}
