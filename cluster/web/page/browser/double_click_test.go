//go:build unix

package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"example.com/gstate/tree"
)

// doubleClick clicks twice at the place of a button. Between the clicks it waits for an expression, as if the node were fast.
func (v *view) doubleClick(selector, between string) {
	v.Helper()
	v.see(selector)
	point := must(chromedp.Run(v.tab, chromedp.Evaluate[[]float64](`((button) => {
		button.scrollIntoView({ block: 'center' });
		const { x, y, width, height } = button.getBoundingClientRect();
		return [x + width / 2, y + height / 2];
	})(`+having(selector)+`)`)))
	v.do(chromedp.MouseClickXY(point[0], point[1]))
	v.await(between)
	v.do(chromedp.MouseClickXY(point[0], point[1], chromedp.ClickCount(2)))
}

func TestDoubleClickActsOnce(t *testing.T) {
	node := embedWith(t, map[string]any{"list": []string{"a"}, "n": 1})
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=list")
	v.run(`{
		const real = fetch;
		window.sent = 0;
		window.fetch = (url, options) => {
			if (/v1\/(transaction|history\/revert)/.test(url)) sent++;
			return real(url, options);
		};
		window.confirm = () => true;
	}`)
	wantRequests := func(action string, want int) {
		t.Helper()
		got := v.text(`((n) => { sent = 0; return String(n); })(sent)`)
		if got != fmt.Sprint(want) {
			t.Errorf("%s has sent %s requests, want %d", action, got, want)
		}
	}

	v.expand("add")
	v.push(".add", "Text")
	v.enter("add", "b")
	v.doubleClick(".add .main", "!!"+having(".add .outcome", "Added"))
	wantRequests("Add", 1)
	v.see("#item pre", `"b"`)
	v.push(".actions", "Add to watch list")

	v.jump("n")
	v.expand("edit")
	v.enter("edit", "2")
	v.doubleClick(".edit .main", "!!"+having(".edit .outcome", "Saved"))
	wantRequests("Save", 1)

	v.openHistory()
	v.awaitCount(".history li", 2)
	v.doubleClick(".history li:first-child button", `sent >= 2 && document.querySelectorAll('.history li').length === 3`)
	wantRequests("Revert", 2) // the plan and the write
	v.see(historyOutcome, "Reverted")
	wantStored(t, node, "1", "n")

	// The keyboard's clicks have no count.
	must(node.Set(t.Context(), tree.Path{"n"}, 3))
	v.awaitCount(".history li", 4)
	v.run(`for (const _ of [1, 2]) document.querySelector('.history button').click()`)
	v.awaitCount(".history li", 5)
	wantRequests("Revert by keyboard", 2)

	// The next row moves under the pointer.
	v.push(".actions", "Add to watch list")
	v.awaitCount("#watched li .value:not(:empty)", 2)
	v.doubleClick("#watched .remove", `document.querySelectorAll('#watched li').length === 1`)
	v.awaitCount("#watched li", 1)
	v.said.check(t)
}

func TestSlowRevertDoesNotBlockThatOfAnotherItem(t *testing.T) {
	node := embedWith(t, map[string]any{"slow": 1, "n": 1})
	must(node.Set(t.Context(), tree.Path{"n"}, 2))
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=slow")
	v.run(`{
		const real = fetch;
		window.fetch = (url, options) => (url.includes('revert?path=slow') ? new Promise(() => {}) : real(url, options));
		window.confirm = () => true;
	}`)
	v.openHistory()
	v.push(".history", "Revert")
	v.jump("n")
	v.awaitCount(".history li", 2)
	v.push(".history", "Revert")
	v.see(historyOutcome, "Reverted")
	wantStored(t, node, "1", "n")
}
