//go:build unix

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios/liveapp"
	"example.com/gstate/tree"
)

// roomsView is a window with the page of docs/live-applications.md.
type roomsView struct{ *view }

func (v roomsView) signIn(user string) {
	v.Helper()
	v.run(fmt.Sprintf(`{ const form = document.querySelector('#sign-in'); form.user.value = %q; form.requestSubmit() }`, user))
}

// lists waits until the page has exactly these topics, sorted and joined by "|".
func (v roomsView) lists(topics string) {
	v.Helper()
	v.await(fmt.Sprintf(`[...document.querySelectorAll('#rooms li')].map((e) => e.textContent).sort().join('|') === %q`, topics))
}

func TestLiveApplicationShowsOnlyTheNewUsersRooms(t *testing.T) {
	browser := openBrowser(t)
	node, err := cluster.Open(t.Context(), cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	putRoom := func(topic string, users ...string) {
		members := map[string]bool{}
		for _, user := range users {
			members[user] = true
		}
		if _, err := node.Put(t.Context(), tree.Path{"rooms", topic}, map[string]any{"topic": topic, "members": members}); err != nil {
			t.Fatal(err)
		}
	}
	for _, user := range []string{"anna", "bert", "cleo"} {
		putRoom(user, user)
	}
	putRoom("shared", "anna", "bert")

	app := liveapp.NewHandler(node, func(r *http.Request) (string, bool) { return r.FormValue("user"), true })
	var resumes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Last-Event-ID") != "" {
			resumes.Add(1)
		}
		if r.URL.Query().Has("keep-session") {
			r.Header.Del("Cookie")
		}
		app.ServeHTTP(w, r)
	}))
	t.Cleanup(func() { node.Close(); server.Close() }) // the node ends the streams, for which the server waits
	expectResumes := func(want int32) {
		t.Helper()
		if got := resumes.Swap(0); got != want {
			t.Fatalf("%d requests had a Last-Event-ID, want %d", got, want)
		}
	}

	if err := chromedp.Do(browser); err != nil { // the windows share one browser, and so its cookies
		t.Fatal(err)
	}
	first := roomsView{openWindow(t, browser, server.URL)}
	first.signIn("anna")
	first.lists("anna|shared")
	second := roomsView{openWindow(t, browser, server.URL)}
	second.lists("anna|shared")

	// The first window opens a new stream. The feed ends that of the second, whose EventSource reconnects.
	first.signIn("bert")
	first.lists("bert|shared")
	putRoom("later", "anna")
	second.lists("bert|shared")
	expectResumes(1)

	// Only the cookie changes, so the pages get no error event, and nothing but the reset removes the old rooms.
	// The last user has no rooms, and gets an event without children.
	for _, next := range []struct{ user, topics string }{{"cleo", "cleo"}, {"dora", ""}} {
		first.run(fmt.Sprintf(`window.switched = false;
			fetch('/session?keep-session&user=%s', { method: 'POST' }).then((response) => { switched = response.ok })`, url.QueryEscape(next.user)))
		first.await(`switched`)
		server.CloseClientConnections()
		first.lists(next.topics)
		second.lists(next.topics)
		expectResumes(2)
	}

	first.run(`{ const form = document.querySelector('#create'); form.topic.value = '<b>new'; form.requestSubmit() }`)
	second.lists("<b>new")
	first.click("#sign-out")
	first.lists("")
	second.lists("")

	// The first window's EventSource has given up after status 401, so the page must open another.
	second.signIn("anna")
	for _, v := range []roomsView{first, second} {
		v.lists("anna|later|shared")
		v.said.check(t, "Failed to load resource")
	}
}
