//go:build unix

package browser

import (
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const historyOutcome = "#item details:has(.history) > [role=status]"

// goneBeforeMeasured is what the browser logs if an item is deleted between the page's requests for the item and for its size.
// The page expects that response, but cannot keep the browser from logging it.
const goneBeforeMeasured = "status of 404"

// openHistory opens the history. A click with the mouse could miss, because the panels above it grow while the page loads.
func (v *view) openHistory() {
	v.Helper()
	const title = "#item details:has(.history) > summary"
	v.see(title)
	v.run(`document.querySelector('` + title + `').click()`)
}

// revert presses the revert button of a revision, gives the answer, and returns the question.
func (v *view) revert(revision uint64, answer bool) string {
	v.Helper()
	v.run(fmt.Sprintf(`{ window.asked = ''; window.confirm = (question) => { asked = question; return %t; }; }`, answer))
	entry := having(".history li", fmt.Sprintf("revision %d ", revision))
	v.await("!!" + entry)
	v.run(entry + `.querySelector('button').click()`)
	v.await(`asked !== ''`)
	return v.text(`asked`)
}

// numbered returns n copies of a record, with the keys u0000, u0001 and so on.
func numbered(n int, record any) map[string]any {
	all := map[string]any{}
	for i := range n {
		all[fmt.Sprintf("u%04d", i)] = record
	}
	return all
}

func TestDeletedRecordIsReachedAndRevertedAlone(t *testing.T) {
	node := embedWith(t, map[string]any{"users": numbered(300, map[string]any{"age": 1}), "host": "users.example"})
	var deletions []cluster.Op
	for n := 190; n <= 200; n++ { // u0200 is not among the differences that are shown at first
		deletions = append(deletions, cluster.Remove(tree.Path{"users", fmt.Sprintf("u%04d", n)}))
	}
	must(node.Apply(t.Context(), deletions...))
	deleted := node.Tree().Revision()
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=users")
	v.see("#item pre", "u0299")
	v.openHistory()
	v.see(".history li", "Deleted 11 entries (22 items) at or below users.")
	v.run(`document.querySelector('.history summary').click()`)
	must(node.Set(t.Context(), tree.Path{"users", "u0001", "age"}, 2))
	v.see(".history a", "users.u0001.age")
	v.see(".history a", "users.u0200")
	picture(t, v, "history-links")
	v.click(`.history a[href="#path=users.u0200"]`)
	v.see("#item .facts", "does not exist")
	v.see("#item nav", "u0200")
	v.revert(deleted, true)
	v.see(historyOutcome, "Reverted")
	wantStored(t, node, `{"age":1}`, "users", "u0200")
	wantStored(t, node, `{"age":2}`, "users", "u0001")

	v.fill("#search input", "users.u0199\n")
	v.await(`location.hash === '#path=users.u0199'`)
	v.see(".history li", "users.u0199", "deleted")

	// A text that may not be meant as a path stays a search, which offers the path.
	for _, test := range []struct{ text, title string }{{"users.example", "1 found"}, {"gone.too", "No matching"}, {"gone", "No matching"}} {
		v.fill("#search input", test.text+"\n")
		v.see("#found-title", test.title)
		v.await(fmt.Sprintf(`document.querySelector('#found li:last-child').textContent === '%sgo to this path'`, test.text))
		v.await(`location.hash === '#path=users.u0199'`)
	}
	v.push("#found", "go to this path")
	v.await(`location.hash === '#path=gone'`)
	v.said.check(t)
}

func TestRevertAndHistoryNameWhatIsDeleted(t *testing.T) {
	node := embedWith(t, map[string]any{"some": map[string]any{"kept": 1}, "nulled": nil})
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	v.openHistory()
	large := map[string]any{"name": strings.Repeat("x", 100)}
	for _, test := range []struct {
		key            string
		record         any
		deletes, entry string
	}{
		{"large", large, "2,000 entries (4,001 items) at or below large", "2,000 entries (4,001 items) deleted"}, // too large to send
		{"small", 1, "2,001 items at or below small", "2,001 items deleted"},
		{"some", large, "2,000 entries (4,000 items) at or below some", "Deleted 2,000 entries (4,000 items) at or below some."}, // too many differences to send
		{"sent", map[string]int{"a": 1}, "2,000 entries (4,001 items) at or below sent", "2,000 entries (4,001 items) deleted"},
		{"nulled", large, "2,000 entries (4,000 items) at or below nulled", "nulled 2,000 entries (4,001 items) a single value"},
	} {
		must(node.Set(t.Context(), tree.Path{test.key}, numbered(2000, test.record)))
		v.jump(test.key)
		question := v.revert(node.Tree().Revision(), true)
		if !strings.Contains(question, "This deletes "+test.deletes) {
			t.Errorf("the question for %s is %q, want it to name %s", test.key, question, test.deletes)
		}
		v.see(historyOutcome, "Reverted")
		v.see(".history li:first-child", test.entry)
	}
	wantStored(t, node, `{"kept":1}`, "some")
	v.said.check(t, goneBeforeMeasured)
}

func TestRevertAsksBeforeItLeavesTemporaryItemsOut(t *testing.T) {
	node := embedWith(t, map[string]any{"docs": map[string]any{"final": 1}})
	url := serveWritable(t, node)
	put(t, url+"v1/state/docs/draft?ttl=1h", "2")
	must(node.Apply(t.Context(), cluster.Remove(tree.Path{"docs"})))
	v := openWindow(t, openBrowser(t), url+"#path=docs")
	v.openHistory()
	v.run(`void (window.confirm = () => true)`)
	v.push(".history li:first-child", "Revert")
	v.answer("yes", "without the temporary items")
	v.see(historyOutcome, "Reverted")
	wantStored(t, node, `{"final":1}`, "docs")
	v.said.check(t, "Failed to load resource")
}

func TestHistoryShowsADeletionThatPrecedesTheFirstLookAtTheItem(t *testing.T) {
	node := embedWith(t, map[string]any{"doomed": 1})
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	v.openHistory()
	v.run(`{ const real = fetch, released = new Promise((resolve) => { window.release = resolve; });
		window.fetch = async (url, options) => {
			if (url.includes('v1/children') && url.includes('doomed')) await released;
			return real(url, options);
		};
		location.hash = '#path=doomed'; }`)
	v.see("#item nav", "doomed")
	v.see(".history li", "doomed")
	must(node.Apply(t.Context(), cluster.Remove(tree.Path{"doomed"})))
	v.run(`release()`)
	v.see(".history li:first-child", "removed")
	v.said.check(t)
}
