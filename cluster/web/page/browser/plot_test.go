//go:build unix

package browser

import "testing"

func TestChartsHaveAxesAndUnits(t *testing.T) {
	v := openWindow(t, openBrowser(t), openNode(t))
	v.awaitLive()
	if got, want := v.text(`[...document.querySelectorAll('.plot .unit')].map((unit) => unit.innerText).join()`), "writes/s,ms,revisions"; got != want {
		t.Errorf("units %q, want %q", got, want)
	}
	v.run(`import('./page/plot.js').then(({ Plot }) => {
		window.plot = new Plot('Test', 'ms', String);
		plot.add(0, { line0: 3500 });
		plot.add(60000, { line0: 2000 });
	}), undefined`)
	v.await(`!!window.plot`)
	if got, want := v.text(`[...plot.element.querySelectorAll('.y span, .x span')].map((tick) => tick.textContent).join()`), "4K,2K,0,−120 s,−60 s,now"; got != want {
		t.Errorf("ticks %q, want %q", got, want)
	}
	// The view box is 240 by 64: the first point is at −60 s, and the second is on the middle grid line.
	if got, want := v.text(`plot.element.querySelector('path').getAttribute('d')`), "M120.0 8.0h0L240.0 32.0"; got != want {
		t.Errorf("line %q, want %q", got, want)
	}
}
