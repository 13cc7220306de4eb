//go:build unix

package browser

import (
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func TestTreeListsTheLargestChildrenFirst(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	store := func(value any, path ...string) { must(node.Apply(t.Context(), cluster.Set(tree.Path(path), value))) }
	users := map[string]string{"zoe": strings.Repeat("x", 9000)}
	for n := range 150 {
		users[fmt.Sprintf("u%03d", n)] = "small"
	}
	store(users, "accounts")
	store(1, "config")
	store(strings.Repeat("x", 100_000), "uploads", hostile)
	const order = `[...document.querySelectorAll('#tree > [data-key]')].map((row) => row.dataset.key).join()`

	v := openWindow(t, browser, serveWritable(t, node))
	v.see(`[data-key="uploads"] .memory`, "KiB")
	v.click(`[data-key="accounts"] .toggle`)
	v.click("#rank")
	v.await(order + ` === 'uploads,accounts,config' && document.querySelector('[data-key="accounts"] [data-key]')?.dataset.key === 'zoe'`)
	v.see("#tree .more", "51 smaller")
	v.click(`[data-key="uploads"] .toggle`)
	v.see("#tree .key", hostileShown)
	picture(t, v, "largest")

	// Scrolling to the end lists the rest. A click would also select the row, and a list does not grow by itself above a selected row.
	v.run(`void document.querySelector('[data-key="config"] .row').scrollIntoView({ block: 'nearest' })`)
	v.awaitCount(`[data-key="accounts"] [data-key]`, len(users))
	v.fill("#search input", "config\n")
	v.await(`document.activeElement.dataset.key === 'config'`)
	store(strings.Repeat("x", 200_000), "config")
	v.await(order + ` === 'config,uploads,accounts' && document.activeElement.matches('[data-key="config"][aria-selected]')`)

	v.click("#rank")
	v.await(order + ` === 'accounts,config,uploads'`)
	v.see(`[data-key="u000"] .value`, "small")
	v.said.check(t)
}

func TestTreeAndItemShowOneSize(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	path := tree.Path{"sessions", "s1"}
	must(node.Put(t.Context(), path, map[string]string{"user": "anna"}))
	v := openWindow(t, browser, serveWritable(t, node))
	v.click(`[data-key="sessions"] .toggle`)
	v.click(`[data-key="s1"] .row`)
	for _, sibling := range []int{1, 100_000} { // the large one unpacks the parent
		must(node.Put(t.Context(), tree.Path{"sessions", "s2"}, strings.Repeat("x", sibling)))
		item, _ := node.Tree().Get(path)
		size := fmt.Sprint(tree.Internals.StoredMemory(item), " bytes")
		v.see(`[data-key="s1"] .memory`, size)
		v.see(".facts", " "+size+" of memory")
	}
	v.said.check(t)
}
