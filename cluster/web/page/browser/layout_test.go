//go:build unix

package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

func TestLongValueLeavesItsKeyOnOneLine(t *testing.T) {
	node := embedWith(t, map[string]any{"description": strings.Repeat("long text ", 25), "short": 1, strings.Repeat("key", 60): "long text"})
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=description")
	v.see("#tree .value", "long text long")
	v.push("#item", "Add to watch list")
	v.see("#watched .value", "long text")
	checkKeys := func(lists ...string) {
		t.Helper()
		for _, size := range sizes {
			v.do(chromedp.EmulateViewport(size.width, size.height))
			for _, list := range lists {
				key := having(list+" .key", "description")
				if v.text(`((key) => String(key.offsetHeight < 1.5 * parseFloat(getComputedStyle(key).lineHeight)))(`+key+`)`) != "true" {
					t.Errorf("%s: the key in %s has several lines", size.name, list)
				}
				if v.text(`((list) => String(list.scrollWidth <= list.clientWidth))(document.querySelector('`+list+`'))`) != "true" {
					t.Errorf("%s: %s is wider than its box", size.name, list)
				}
			}
		}
	}
	checkKeys("#tree", "#watched ul")
	picture(t, v, "long-value")
	v.fill("#search input", "long")
	v.see("#found", "description")
	checkKeys("#found")
	picture(t, v, "long-value-found")
	v.said.check(t)
}
