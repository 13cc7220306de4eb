//go:build unix

package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
)

func TestDemoCanBeRevivedAfterAReloadWithAllNodesDown(t *testing.T) {
	v := open(t, openBrowser(t), openDemo(t))
	press := func(label, next string) {
		t.Helper()
		for _, id := range []string{"a", "b", "c"} {
			row := fmt.Sprintf(`[data-member=%q]`, id)
			v.push(row, label)
			v.see(row+" button", next)
		}
	}
	for _, fault := range []struct{ do, undo string }{{"Kill", "Start"}, {"Pause", "Resume"}} {
		press(fault.do, fault.undo)
		v.do(chromedp.Reload())
		v.see("#members button", fault.undo)
		picture(t, v, "all-down-"+fault.do)
		press(fault.undo, fault.do)
		v.awaitCount(`[data-state="good"][data-member]`, 3)
		v.awaitLive()
	}
}
