//go:build unix

package browser

import (
	"fmt"
	"testing"

	"example.com/gstate/tree"
)

// wantInSight waits until the tree has stopped loading, and checks that the row of key is selected and inside the tree's box.
func (v *view) wantInSight(key string) {
	v.Helper()
	v.await(fmt.Sprintf(`document.querySelector('#tree [aria-selected]')?.dataset.key === %q`, key))
	v.settle()
	const inSight = `String(((row, box) => !!row && row.top >= box.top - 1 && row.bottom <= box.bottom + 1)(
		document.querySelector('#tree [aria-selected] > .row')?.getBoundingClientRect(), document.querySelector('#tree').getBoundingClientRect()))`
	if v.text(inSight) != "true" {
		v.Errorf("the row %s is out of sight", key)
	}
}

func TestSelectedRowStaysInSightAfterAJump(t *testing.T) {
	node := embedWith(t, map[string]any{"config": map[string]any{"on": true}, "zones": map[string]any{"west": 1}})
	addUsers(t, node)
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	v.awaitLive()
	v.countRequests()
	for _, path := range []tree.Path{
		{"users", "u050000"}, {"zones", "west"}, {"config", "on"}, {"users"}, {"users", "u099999", "name"}, {"users", "u000000"}, {"zones"},
	} {
		v.jump(path.String())
		v.wantInSight(path[len(path)-1])
	}
	picture(t, v, "jump")

	// Rows that other clients add above the selected one do not move it.
	v.jump("config.on")
	v.jump("zones")
	v.wantInSight("zones")
	for n := range 50 {
		must(node.Set(t.Context(), tree.Path{"config", fmt.Sprint("key", n)}, n))
	}
	v.awaitCount(`[data-key="config"] [data-key]`, 51)
	v.wantInSight("zones")

	// A list still loads when the user scrolls to its end. A response that arrives after a jump does not undo the jump.
	const (
		end      = `document.querySelector('[data-key="users"] > ul > .more:last-child')`
		scrolled = end + `.scrollIntoView({ block: 'end' })`
	)
	v.jump("users.u020000")
	v.wantInSight("u020000")
	remaining := v.text(end + `.textContent`)
	v.run(scrolled)
	v.await(fmt.Sprintf(`%s.textContent !== %q`, end, remaining))
	v.settle()
	v.run(`held = new Promise((resolve) => { window.release = resolve; }); ` + scrolled)
	v.await(`listing > 0`)
	v.run(`held = undefined`)
	v.jump("users.u070000")
	v.await(`document.querySelector('#tree [aria-selected]')?.dataset.key === 'u070000'`)
	v.run(`release()`)
	v.wantInSight("u070000")
	v.said.check(t)
}
