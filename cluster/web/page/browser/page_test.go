//go:build unix

package browser

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// view is a browser tab that shows the UI of one member.
type view struct {
	*testing.T
	window window
	tab    context.Context // nil in Firefox
	said   complaints
}

// open opens the page of a healthy cluster in a window of its own.
func open(t *testing.T, browser context.Context, url string) *view {
	t.Helper()
	v := openWindow(t, browser, url)
	v.await(`document.querySelectorAll('[data-state="good"][data-member]').length === 3`)
	return v
}

func openWindow(t *testing.T, browser context.Context, url string) *view {
	t.Helper()
	tab, cancel := chromedp.NewContext(browser, chromedp.WithNewWindow(true))
	t.Cleanup(cancel)
	v := &view{T: t, window: chromiumWindow{tab}, tab: tab}
	v.said.listen(tab)
	v.do(chromedp.EmulateViewport(1440, 1000), chromedp.Navigate(url))
	return v
}

func (v *view) do(steps ...chromedp.Action[chromedp.Void]) {
	v.Helper()
	if err := chromedp.Do(v.tab, steps...); err != nil {
		v.Fatal(err)
	}
}

// require ends the test if a step has failed.
func (v *view) require(step string, err error) {
	v.Helper()
	if err != nil {
		v.Fatalf("%s: %v", step, err)
	}
}

// await waits until an expression is true, and returns how long that took.
func (v *view) await(expression string) time.Duration {
	v.Helper()
	began := time.Now()
	v.require(expression, v.window.await(expression))
	return time.Since(began)
}

// text evaluates an expression to a string.
func (v *view) text(expression string) string {
	v.Helper()
	text, err := v.window.text(expression)
	v.require(expression, err)
	return text
}

// run evaluates a script for its effect.
func (v *view) run(script string) { v.Helper(); v.require(script, v.window.run(script)) }

// click clicks on the element that selector matches.
func (v *view) click(selector string) { v.Helper(); v.require(selector, v.window.click(selector)) }

func (v *view) fill(selector, text string) {
	v.Helper()
	v.require(selector, v.window.fill(selector, text))
}

// leader is an expression for the leader that the page shows.
const leader = `(document.querySelector('[data-role="leader"]')?.dataset.member ?? '')`

// TestThePageOfAClusterThatLosesItsLeader opens the UI of both followers, writes through one and sees the
// write in the other. It then kills the leader with a button, and watches the cluster recover.
func TestThePageOfAClusterThatLosesItsLeader(t *testing.T) {
	browser, url := openBrowser(t), openDemo(t)
	one, other := open(t, browser, url), open(t, browser, url)
	killed := one.text(leader)
	followers := one.text(`[...document.querySelectorAll('[data-role="follower"]')].map((row) => row.dataset.member).join('')`)
	for i, v := range []*view{one, other} {
		v.do(chromedp.SetValue(chromedp.CSS("#through select"), followers[i:i+1]+"/"))
		v.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('#through select').dispatchEvent(new Event('change'))`))
		v.await(fmt.Sprintf(`document.querySelector('[data-member="%c"] small').textContent === 'this node'`, followers[i]))
	}

	other.fill("#search input", "users\n")
	other.await(`document.querySelector('#item nav').textContent === 'rootusers'`)
	one.fill("#search input", "users\n")
	one.await(`document.querySelector('#item nav').textContent === 'rootusers'`)
	other.fill("#query input", "users[age > 10] {age}\n")
	one.reaches(other, "#item pre", 20)
	one.reaches(other, "#query pre", 30)
	picture(t, one, "healthy")

	one.click(`[data-member="` + killed + `"] [data-fault="kill"]`)
	took := one.await(leader + ` !== '` + killed + `' && ` + leader + ` !== ''`)
	t.Logf("%v after the leader was killed the page shows another one", took.Round(time.Millisecond))
	one.await(`document.querySelector('[data-member="` + killed + `"]').dataset.state === 'bad'`)
	picture(t, one, "leader-killed")
	one.reaches(other, "#query pre", 40)
	one.click(`[data-member="` + killed + `"] [data-fault="kill"]`)
	one.await(`document.querySelectorAll('[data-state="good"][data-member]').length === 3`)

	one.said.check(t)
	other.said.check(t)
}

// reaches writes an age through one page and waits for it on another. It fails only if five attempts each
// take 1 s or more, to tolerate a busy machine.
func (v *view) reaches(other *view, selector string, age int) {
	v.Helper()
	var took time.Duration
	for try := range 5 {
		v.edit("anna", fmt.Sprintf(`{"age": %d}`, age+try))
		took = other.await(fmt.Sprintf(`document.querySelector('%s').textContent.includes('"age": %d')`, selector, age+try))
		v.Logf("%v after the write it is on the other page", took.Round(time.Millisecond))
		if took < time.Second {
			return
		}
	}
	v.Errorf("the other page shows a write after %v", took)
}

// edit merges fields into one child of the item that is shown, and saves the item.
func (v *view) edit(key, fields string) {
	v.Helper()
	if v.text(`String(document.querySelector('.edit').open)`) == "false" {
		v.expand("edit")
	}
	v.push(".edit", "Reload")
	v.run(fmt.Sprintf(`{
		const area = document.querySelector('.edit textarea');
		area.value = JSON.stringify({ ...JSON.parse(area.value), [%q]: { ...JSON.parse(area.value)[%[1]q], ...%s } });
	}`, key, fields))
	v.push(".edit", "Save") // a click could miss, because the value above the form changes its height
	v.see(".edit .outcome", "Saved")
}
