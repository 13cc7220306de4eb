//go:build unix

package browser

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// stalledStream sends an event, calls sent, and then blocks until stall ends.
type stalledStream struct {
	http.ResponseWriter
	sent  func()
	stall context.Context
}

func (s stalledStream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

func (s stalledStream) Write(data []byte) (int, error) {
	n, err := s.ResponseWriter.Write(data)
	if err == nil && bytes.HasSuffix(data, []byte("}\n\n")) {
		err = http.NewResponseController(s.ResponseWriter).Flush()
		s.sent()
		<-s.stall.Done()
	}
	return n, err
}

// openStalled opens the UI at a path. Its watch pauses after the first event, as it does for its pace, until resume is called.
func openStalled(t *testing.T, node *cluster.Node, path string) (v *view, resume func()) {
	begun, sent := context.WithCancel(t.Context())
	stall, resume := context.WithCancel(t.Context())
	api := web.Handler(node, web.Config{Authorize: policy.Local})
	stalling := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/watch" {
			w = stalledStream{ResponseWriter: w, sent: sent, stall: stall}
		}
		api.ServeHTTP(w, r)
	})
	v = openWindow(t, openBrowser(t), serveHandler(t, page.Handler(stalling, page.Config{Edit: true}))+"#path="+path)
	select {
	case <-begun.Done():
	case <-v.tab.Done():
		t.Fatal("the page has received no event")
	}
	return v, resume
}

func TestPageDropsAValueThatWasUndoneBetweenTwoEvents(t *testing.T) {
	node := embedWith(t, map[string]any{"kept": 1})
	v, resume := openStalled(t, node, "kept")
	v.see("#item pre", "1")
	v.openHistory()
	must(node.Set(t.Context(), tree.Path{"brief"}, 2))
	v.jump("brief")
	v.see("#tree li", "brief")
	v.revert(node.Tree().Revision(), true)
	v.see(historyOutcome, "Reverted")
	resume()
	v.see(".history li:first-child", "removed")
	v.see("#item .facts", "does not exist")
	v.awaitCount(`#tree [data-key="brief"]`, 0)
	v.said.check(t, goneBeforeMeasured)
}

func TestHistoryShowsAnItemThatCameAndWentBetweenTwoEvents(t *testing.T) {
	node := embedWith(t, map[string]any{"kept": 1})
	v, resume := openStalled(t, node, "brief")
	v.see("#item .facts", "does not exist")
	v.openHistory()
	v.see("#item .note", "has not changed")
	must(node.Set(t.Context(), tree.Path{"brief"}, 2))
	must(node.Apply(t.Context(), cluster.Remove(tree.Path{"brief"})))
	must(node.Set(t.Context(), tree.Path{"kept"}, 2))
	resume()
	v.see(".history li:first-child", "removed")
	v.said.check(t)
}

func TestItemIsReadAgainAfterARequestTimesOut(t *testing.T) {
	node := embedWith(t, map[string]any{"first": 1, "second": 22})
	v, _ := openStalled(t, node, "first")
	v.see("#item pre", "1")
	v.run(`{ const real = fetch;
		window.fetch = (url, options) => (window.failing && url.includes('v1/children?path=second&limit=0')
			? Promise.reject(window.failed = new DOMException('signal timed out', 'TimeoutError')) : real(url, options));
		window.failing = true;
		location.hash = '#path=second'; }`)
	v.await(`!!window.failed`)
	v.run(`void (window.failing = false)`)
	v.see("#item pre", "22")
	v.said.check(t)
}

// change writes an item several times, and waits for each value to appear in the tree.
func (v *view) change(node *cluster.Node, key string, times int) {
	v.Helper()
	for i := range times {
		must(node.Set(v.Context(), tree.Path{key}, 1000+i))
		v.see(`#tree [data-key="`+key+`"]`, fmt.Sprint(1000+i))
	}
}

// The search for the changes of a missing item covers the whole history.
func TestHistoryOfAMissingItemIsNotReadForEachChange(t *testing.T) {
	node := embedWith(t, map[string]any{"busy": 0})
	v := openWindow(t, openBrowser(t), serve(t, node, web.Config{Authorize: policy.Local}, page.Config{})+"#path=missing")
	v.see("#item .facts", "does not exist")
	v.openHistory()
	v.see("#item .note", "has not changed")
	v.countRequests()
	v.run(`void (window.began = performance.now())`)
	v.change(node, "busy", 10)
	excess := v.text(`String(requests.filter((url) => url.includes('v1/history')).length > 2 + (performance.now() - began) / 1000)`)
	if excess != "false" {
		t.Errorf("the page reads the history more than once a second: %s", v.text(`requests.join('\n')`))
	}
	v.said.check(t)
}

func TestFailedReadsShareOneRepetition(t *testing.T) {
	node := embedWith(t, map[string]any{"kept": 1})
	v := openWindow(t, openBrowser(t), serve(t, node, web.Config{Authorize: policy.Local}, page.Config{}))
	v.run(`void import('./page/live.js').then(async ({ steady }) => {
		let attempts = 0;
		const read = steady(async () => { attempts++; throw new TypeError('Failed to fetch'); });
		for (let i = 0; i < 10; i++) await read();
		setTimeout(() => setTimeout(() => { window.repetitions = attempts - 10; }, 1500));
	})`)
	v.await(`window.repetitions !== undefined`)
	got := v.text(`String(repetitions)`)
	if got != "1" {
		t.Errorf("ten failed reads are repeated %s times, want once", got)
	}
}
