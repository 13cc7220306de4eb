//go:build unix

package browser

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
)

// awaitSelected waits until the tree marks key and the item panel shows value.
func (v *view) awaitSelected(key string, value int) {
	v.Helper()
	quoted, _ := json.Marshal(key)
	v.await(fmt.Sprintf(`document.querySelector('#tree [aria-selected]')?.dataset.key === %s && document.querySelector('#item pre').textContent === '%d'`, quoted, value))
}

func TestURLKeepsTheSelectedPath(t *testing.T) {
	browser, url := openBrowser(t), openNode(t)
	keys := []string{"plain", "", " ", "a.b", `"\`, "<b>", "x\ny", "a/b?c#d&path=f+%41%", "😀"}
	odd, root := map[string]int{}, map[string]any{}
	for n, key := range keys {
		odd[key] = n
	}
	for n := range 300 { // "odd" is beyond the first page of the root
		root[fmt.Sprint("key", n)] = n
	}
	root["odd"] = odd
	value, err := json.Marshal(root)
	if err != nil {
		t.Fatal(err)
	}
	set(t, url, string(value))

	v := openWindow(t, browser, url+"#path=odd.plain")
	v.awaitSelected("plain", 0)
	for n, key := range keys {
		quoted, _ := json.Marshal(key)
		v.run(fmt.Sprintf(`[...document.querySelectorAll('[data-key="odd"] [data-key]')].find((row) => row.dataset.key === %s).click()`, quoted))
		v.awaitSelected(key, n)
		v.do(chromedp.Reload())
		v.awaitSelected(key, n)
	}
	for n := len(keys) - 2; n >= 0; n-- {
		v.run(`history.back()`)
		v.awaitSelected(keys[n], n)
	}
	v.run(`history.forward()`)
	v.awaitSelected(keys[1], 1)

	before := v.text(`location.href`)
	v.run(`document.querySelector('.skip').click()`)
	if after := v.text(`location.href`); after != before {
		t.Errorf("the skip link changed the URL from %s to %s", before, after)
	}

	// The root has a key1, which must not be mistaken for a child of the leaf.
	for _, missing := range []string{"odd.none", "key0.key1"} {
		v.run(`void (location.hash = 'path=` + missing + `')`)
		v.await(`document.querySelector('#item .facts').textContent === 'This item does not exist.' && !document.querySelector('#tree [aria-selected]')`)
		v.run(`history.back()`)
		v.awaitSelected(keys[1], 1)
	}
	v.run(`void (location.hash = 'path=a.."%')`)
	v.await(`document.querySelector('#banner').textContent.includes('not valid') && document.querySelector('#item nav').textContent === 'root'`)
	v.run(`document.querySelector('#item nav button').click()`)
	v.awaitLive()
	v.await(`location.hash === ''`)
	v.said.check(t)
}

func TestURLOpensASubtreeForARestrictedUser(t *testing.T) {
	browser, url := openBrowser(t), openNode(t, "--policy", guarded(t))
	set(t, url, `{"guests": {"name": "Gina"}, "secret": 7}`)
	v := openWindow(t, browser, url+"#path=guests")
	v.await(`document.querySelector('#token').open`)
	v.fill("#token input", "some\n")
	v.await(`document.querySelector('#tree').textContent.includes('Gina') && document.querySelector('#item pre').textContent.includes('Gina')`)
	v.awaitLive()
}
