//go:build unix

package browser

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"
)

// window is what a test can do in both Chromium and Firefox.
type window interface {
	// run evaluates a script for its effect, and does not wait for a promise.
	run(script string) error
	// text evaluates an expression to a string.
	text(expression string) (string, error)
	// await waits until an expression is true.
	await(expression string) error
	// click waits for a visible element, and clicks on it with the mouse.
	click(selector string) error
	// fill replaces the text of a field by typing. A newline is the Enter key.
	fill(selector, text string) error
}

// opener opens a window. The windows of one opener share a browser, and so its cookies and connections.
type opener func(url string) *view

// insecureHost is a name of the loopback address that browsers do not treat as a secure context.
const insecureHost = "app.test"

// inBothBrowsers runs a test in Chromium and in Firefox. Both accept any certificate, and resolve insecureHost.
func inBothBrowsers(t *testing.T, test func(*testing.T, opener)) {
	t.Run("chromium", func(t *testing.T) {
		browser := openBrowser(t, chromedp.IgnoreCertErrors, chromedp.Flag("no-proxy-server", true),
			chromedp.Flag("host-resolver-rules", "MAP "+insecureHost+" 127.0.0.1"))
		check(chromedp.Do(browser)) // otherwise each window would start a browser
		test(t, func(url string) *view { return openWindow(t, browser, url) })
	})
	t.Run("firefox", func(t *testing.T) { test(t, openFirefox(t).open) })
}

// chromiumWindow implements window with chromedp.
type chromiumWindow struct{ tab context.Context }

func (w chromiumWindow) run(script string) error {
	return chromedp.Do(w.tab, chromedp.Evaluate[chromedp.Void](script))
}

func (w chromiumWindow) text(expression string) (string, error) {
	return chromedp.Run(w.tab, chromedp.Evaluate[string](expression))
}

func (w chromiumWindow) await(expression string) error {
	_, err := chromedp.Run(w.tab, chromedp.Poll[bool](expression))
	return err
}

func (w chromiumWindow) click(selector string) error {
	return chromedp.Do(w.tab, chromedp.Click(chromedp.CSS(selector)))
}

func (w chromiumWindow) fill(selector, text string) error {
	return chromedp.Do(w.tab, chromedp.SetValue(chromedp.CSS(selector), ""), chromedp.SendKeys(chromedp.CSS(selector), text))
}
