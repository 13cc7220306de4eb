//go:build unix

package browser

import "testing"

func TestRemainingTimeOfATTLIsShown(t *testing.T) {
	browser, url := openBrowser(t), openNode(t)
	set(t, url, `{"sessions": {"permanent": 1}}`)
	put(t, url+"/v1/state/sessions/anna?ttl=10m", "2")
	v := openWindow(t, browser, url+"#path=sessions.anna")
	for _, selector := range []string{`[data-key="anna"] .ttl`, "#item .ttl"} {
		shown := `document.querySelector('` + selector + `')?.innerText`
		v.await(`/^expires in 9 min \d+ s$/.test(` + shown + `)`)
		v.await(shown + ` !== '` + v.text(shown) + `'`) // although the revision stays the same
	}
	picture(t, v, "ttl")
	v.click(`[data-key="permanent"] .row`)
	v.awaitSelected("permanent", 1)
	v.await(`document.querySelectorAll('.ttl:not(:empty)').length === 1`)

	v.run(`import('./page/ttl.js').then(({ duration }) => { window.duration = duration; }), undefined`)
	v.await(`!!window.duration`)
	for seconds, want := range map[string]string{"0.001": "1 s", "59.5": "1 min", "61": "1 min 1 s", "3601": "1 h", "7500": "2 h 5 min", "90000": "1 d 1 h"} {
		if got := v.text(`duration(` + seconds + `)`); got != want {
			t.Errorf("%s seconds are shown as %q, want %q", seconds, got, want)
		}
	}
	v.said.check(t)
}
