//go:build unix

package browser

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/examples/liveapp/rooms"
	"example.com/gstate/tree"
)

// roomsView is a window with the page of docs/live-applications.md.
type roomsView struct{ *view }

// refused is true while the feed refuses the page.
const refused = `document.querySelector('#state').textContent === 'refused'`

func (v roomsView) signIn(user string) {
	v.Helper()
	v.run(fmt.Sprintf(`{ const form = document.querySelector('#sign-in'); form.user.value = %q; form.requestSubmit() }`, user))
}

// lists waits until the page has exactly these topics, sorted and joined by "|".
func (v roomsView) lists(topics string) {
	v.Helper()
	v.await(fmt.Sprintf(`[...document.querySelectorAll('#rooms h2')].map((e) => e.textContent).sort().join('|') === %q`, topics))
}

// create submits a room, and waits until the page reports that it is done. By then, the room must be listed.
func (v roomsView) create(topic string) {
	v.Helper()
	v.run(fmt.Sprintf(`{
		const form = document.querySelector('#create'), notice = form.querySelector('output');
		form.topic.value = %q;
		form.requestSubmit();
		window.outcome = '';
		new MutationObserver((_, observer) => { observer.disconnect(); outcome = notice.textContent + ' ' + document.querySelector('#rooms h2')?.textContent }).observe(notice, { childList: true });
	}`, topic))
	v.await(`outcome !== ''`)
	got := v.text(`outcome`)
	if got != "Saved. "+topic {
		v.Fatalf("after creating %q, the notice and the first room are %q", topic, got)
	}
}

// roomsApp returns the application, in which every password is right.
func roomsApp(node *cluster.Node) http.Handler {
	return rooms.NewHandler(node, func(r *http.Request) (string, bool) { return r.FormValue("user"), true })
}

// serveUntilEnd serves handler until the test ends.
func serveUntilEnd(t *testing.T, handler http.Handler) *httptest.Server {
	server := httptest.NewServer(handler)
	t.Cleanup(func() { kill(server) })
	return server
}

func kill(server *httptest.Server) { _ = server.Config.Close() }

// balancer is a compressing proxy that sends writes to one instance, and all other requests to another.
type balancer struct {
	writer, reader atomic.Pointer[httptest.Server]
	// Incrementing epoch makes the open responses silent, without closing their connections.
	epoch atomic.Int32
	// Unless transforms is set, the balancer behaves like Express's compression: it buffers, but respects no-transform.
	transforms atomic.Bool
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	target := b.writer.Load()
	if r.Method == http.MethodGet {
		target = b.reader.Load()
	}
	out := &balancedResponse{ResponseWriter: w, balancer: b, epoch: b.epoch.Load()}
	httputil.NewSingleHostReverseProxy(must(url.Parse(target.URL))).ServeHTTP(out, r)
	if out.zip != nil {
		_ = out.zip.Close()
	}
}

type balancedResponse struct {
	http.ResponseWriter
	balancer *balancer
	epoch    int32
	zip      *gzip.Writer
}

func (w *balancedResponse) WriteHeader(status int) {
	if status == http.StatusOK && (w.balancer.transforms.Load() || !strings.Contains(w.Header().Get("Cache-Control"), "no-transform")) {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Del("Content-Length")
		w.zip = gzip.NewWriter(w.ResponseWriter)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *balancedResponse) Write(data []byte) (int, error) {
	switch {
	case w.epoch != w.balancer.epoch.Load():
		return len(data), nil
	case w.zip != nil:
		return w.zip.Write(data)
	}
	return w.ResponseWriter.Write(data)
}

func (w *balancedResponse) Flush() {
	if w.zip != nil && w.balancer.transforms.Load() && w.epoch == w.balancer.epoch.Load() {
		_ = w.zip.Flush()
	}
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}

func TestLiveApplicationPassesThroughAProxyASilenceAndAKill(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		member, mirror := embedMirrored(t)
		first, second := serveUntilEnd(t, roomsApp(mirror)), serveUntilEnd(t, roomsApp(member))
		var proxy balancer
		proxy.reader.Store(first)
		proxy.writer.Store(second)
		v := roomsView{open(serveUntilEnd(t, &proxy).URL)}
		v.await(refused)
		v.signIn("anna")
		v.see("#user", "anna")
		v.create("one")

		proxy.epoch.Add(1)
		proxy.transforms.Store(true)
		must(member.Put(t.Context(), tree.Path{"rooms", "two"}, map[string]any{"topic": "two", "members": map[string]bool{"anna": true}}))
		v.lists("one|two")

		kill(first)
		v.see("#state", "reconnecting")
		v.lists("one|two")
		proxy.reader.Store(second)
		for i := range 20 {
			v.create(fmt.Sprint("room ", i))
		}
		v.see("#count", "22")
		v.awaitCount("#rooms h2", 20)
		v.click("#next")
		v.lists("one|two")

		// This write changes no view, so only the request for its revision can end the wait.
		v.run(`import('/live.js').then(({ live }) => { window.other = live('/live') })`)
		v.await(`window.other?.status.state === 'live'`)
		written := must(member.Put(t.Context(), tree.Path{"elsewhere"}, 1))
		v.run(fmt.Sprintf(`window.before = other.views; other.reached(%d).then(() => { window.same = other.views === before })`, written))
		v.await(`window.same === true`)
		v.said.check(t, "Failed to load resource")
	})
}

func TestLiveApplicationWritesWithMoreWindowsThanConnections(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		server := serveUntilEnd(t, roomsApp(embed(t, cluster.Config{Dev: true})))
		windows := []roomsView{{open(server.URL)}}
		windows[0].signIn("anna")
		windows[0].see("#user", "anna")
		for range 6 {
			v := roomsView{open(server.URL)}
			v.await(`/live|polling/.test(document.querySelector('#state').textContent)`)
			windows = append(windows, v)
		}
		windows[6].see("#state", "polling")
		windows[0].create("one")
		windows[6].create("two")
		for _, v := range windows {
			v.lists("one|two")
		}

		// The first window has a connection that only a visible one may keep.
		windows[0].run(`Object.defineProperty(document, 'hidden', { value: true }); document.dispatchEvent(new Event('visibilitychange'))`)
		windows[0].see("#state", "polling")
		windows[0].create("three")
	})
}

func TestLiveApplicationShowsOnlyTheNewUsersRooms(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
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

		app := roomsApp(node)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("keep-session") {
				r.Header.Del("Cookie")
			}
			app.ServeHTTP(w, r)
		}))
		t.Cleanup(func() { node.Close(); server.Close() }) // the node ends the streams, for which the server waits

		first := roomsView{open(server.URL)}
		first.signIn("anna")
		first.lists("anna|shared")
		second := roomsView{open(server.URL)}
		second.lists("anna|shared")

		// The first window opens a new stream. The feed ends that of the second, which reconnects with the new cookie.
		first.signIn("bert")
		first.lists("bert|shared")
		putRoom("later", "anna")
		second.lists("bert|shared")

		// Only the cookie changes, so the pages get no error event, and nothing but the reset removes the old rooms.
		// The last user has no rooms, and gets empty views.
		for _, next := range []struct{ user, topics string }{{"cleo", "cleo"}, {"dora", ""}} {
			first.run(fmt.Sprintf(`window.switched = false;
				fetch('/session?keep-session&user=%s', { method: 'POST' }).then((response) => { switched = response.ok })`, url.QueryEscape(next.user)))
			first.await(`switched`)
			server.CloseClientConnections()
			first.lists(next.topics)
			second.lists(next.topics)
		}

		first.run(`{ const form = document.querySelector('#create'); form.topic.value = '<b>new'; form.requestSubmit() }`)
		second.lists("<b>new")
		first.click("#sign-out button")
		first.lists("")
		second.lists("")
		second.await(refused)

		// The first window was refused, and finds the new session by itself.
		second.signIn("anna")
		for _, v := range []roomsView{first, second} {
			v.lists("anna|later|shared")
			v.said.check(t, "Failed to load resource")
		}
	})
}

func TestLiveScriptFollowsSelectFromAnotherOrigin(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		node := embed(t, cluster.Config{Dev: true})
		page := serveUntilEnd(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html>") }))
		mux := http.NewServeMux()
		mux.Handle("GET /live.js", web.FeedScript())
		mux.Handle("/live", web.Feed(node, web.FeedConfig{
			CORSOrigins: []string{page.URL},
			Select: func(r *http.Request, _ tree.Path) (string, tree.Query, error) {
				_, banned := node.Tree().Get(tree.Path{"banned"})
				if banned {
					return "", tree.Query{}, web.ErrForbidden
				}
				return r.Header.Get("Authorization"), tree.Subtree(tree.Path{"items"}), nil
			},
		}))
		service := serveUntilEnd(t, mux)
		must(node.Put(t.Context(), tree.Path{"items"}, map[string]any{"big": int64(1<<53 + 1), "float": 1e20, "kept": []int{1}}))
		v := open(page.URL)
		v.run(fmt.Sprintf(`import('%s/live.js').then(({ live }) => { window.feed = live('%[1]s/live', { headers: { Authorization: 'anna' } }) })`, service.URL))
		v.await(`window.feed?.views.big === 9007199254740993n && feed.views.float === 1e20 && !!(window.kept = feed.views.kept)`)
		must(node.Put(t.Context(), tree.Path{"items", "__proto__"}, map[string]bool{"admin": true}))
		v.await(`Object.keys(feed.views).join() === '__proto__,big,float,kept' && !feed.views.admin && feed.views.kept === kept`)
		must(node.Put(t.Context(), tree.Path{"banned"}, true))
		v.await(`feed.status.error?.status === 403 && Object.keys(feed.views).length === 0`)
		v.said.check(t, "Failed to load resource")
	})
}

func TestLiveScriptStreamsOverHTTP2AndWithoutLocks(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		node := embed(t, cluster.Config{Dev: true})
		mux := http.NewServeMux()
		mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html>") })
		mux.Handle("GET /live.js", web.FeedScript())
		mux.Handle("GET /live", web.Feed(node, web.FeedConfig{Views: func(*http.Request) (string, map[string]tree.Query, error) {
			return "anna", map[string]tree.Query{"item": tree.Subtree(tree.Path{"item"})}, nil
		}}))
		secure := httptest.NewUnstartedServer(mux)
		secure.EnableHTTP2 = true
		secure.StartTLS()
		t.Cleanup(func() { kill(secure) })
		plain := strings.Replace(serveUntilEnd(t, mux).URL, "127.0.0.1", insecureHost, 1) // no secure context

		for _, c := range []struct {
			url    string
			feeds  int
			hidden string
		}{{secure.URL, 8, "live"}, {plain, 1, "polling"}} {
			v := open(c.url)
			v.run(fmt.Sprintf(`import('/live.js').then(({ live }) => { window.feeds = Array.from({ length: %d }, () => live('/live')) })`, c.feeds))
			for _, state := range []string{"live", c.hidden, "live"} {
				v.await(fmt.Sprintf(`window.feeds?.every((feed) => feed.status.state === %q)`, state))
				written := must(node.Put(t.Context(), tree.Path{"item"}, c.url+state))
				v.run(fmt.Sprintf(`window.items = null; Promise.all(feeds.map((feed) => feed.reached(%d).then(() => feed.views.item))).then((all) => { items = all })`, written))
				v.await(fmt.Sprintf(`items?.every((item) => item === %q)`, c.url+state))
				v.run(`Object.defineProperty(document, 'hidden', { value: !document.hidden, configurable: true }); document.dispatchEvent(new Event('visibilitychange'))`)
			}
			v.run(`feeds.forEach((feed) => feed.close())`)
		}
	})
}
