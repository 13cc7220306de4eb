//go:build unix

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// TestTheTreeShowsAMillionItems uses only the keyboard to open an item with a million children and go to
// one in the middle. The page must never hold more than one window of them.
func TestTheTreeShowsAMillionItems(t *testing.T) {
	browser, url := openBrowser(t), openNode(t)
	for part := range 10 {
		var items []string
		for n := range 100_000 {
			items = append(items, fmt.Sprintf(`"user-%07d":%d`, part*100_000+n, n))
		}
		set(t, url, `{"few": 1, "many": {`+strings.Join(items, ",")+`}}`)
	}
	v := openWindow(t, browser, url)
	v.await(`document.querySelector('#tree [data-key="many"]') !== null`)
	const rows = `document.querySelectorAll('[data-key="many"] [data-key]').length`

	v.do(chromedp.Focus(chromedp.CSS("#search input")))
	v.press(kb.Tab, kb.ArrowDown, kb.ArrowRight)
	v.await(rows + ` === 100`)
	for _, first := range []int{0, 0, 0, 0, 100, 200} { // the window grows to 500 items and then slides
		shown := v.text(`document.querySelector('[data-key="many"] .more:last-of-type').textContent`)
		v.press(kb.End, kb.Enter)
		v.await(`document.querySelector('[data-key="many"] .more:last-of-type').textContent !== '` + shown + `'`)
		v.await(fmt.Sprintf(`document.querySelector('[data-key="many"] [data-key]').dataset.key >= 'user-%07d'`, first))
	}
	v.await(rows + ` === 500 && document.activeElement.closest('[data-key="many"]') !== null`)
	picture(t, v, "million-scrolled")

	v.fill("#search input", "many.user-0500000\n")
	const chosen = `document.querySelector('#tree [aria-selected]')`
	v.await(chosen + `?.dataset.key === 'user-0500000' && ` + chosen + `.getAttribute('aria-posinset') === '500001'`)
	v.await(`(({top, bottom}, box) => top >= box.top && bottom <= box.bottom)(` + chosen + `.getBoundingClientRect(), document.querySelector('#tree').getBoundingClientRect())`)
	v.await(rows + ` <= 500`)
	picture(t, v, "million-middle")

	v.fill("#search input", "0777777")
	v.await(`document.querySelector('#found').textContent.includes('many.user-0777777')`)
	v.said.check(t)
}

// press presses keys one after the other.
func (v *view) press(keys ...string) {
	v.Helper()
	for _, key := range keys {
		v.do(chromedp.KeyEvent(key))
	}
}
