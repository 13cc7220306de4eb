package web_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// streamHandlers returns a feed and an API that both serve the path rooms.anna, to one stream at a time if single is set.
func streamHandlers(node *cluster.Node, age time.Duration, single bool, refused *atomic.Bool) map[string]http.Handler {
	limit := 1000
	if single {
		limit = 1
	}
	check := func() error {
		if refused != nil && refused.Load() {
			return web.ErrUnauthenticated
		}
		return nil
	}
	return map[string]http.Handler{
		"feed": web.Feed(node, web.FeedConfig{MaxStreamAge: age, MaxCallerWatches: limit, Select: func(*http.Request, tree.Path) (string, tree.Query, error) {
			return "anna", tree.Subtree(tree.Path{"rooms", "anna"}), check()
		}}),
		"API": web.Handler(node, web.Config{MaxStreamAge: age, MaxWatches: limit, Authorize: func(*http.Request) (web.Rights, error) {
			return func(web.Right, tree.Path) bool { return true }, check()
		}}),
	}
}

func TestStreamsEndInTheLastFifthOfTheirAge(t *testing.T) {
	for configured, age := range map[time.Duration]time.Duration{0: 5 * time.Minute, -1: 5 * time.Minute, 10 * time.Second: 10 * time.Second} {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			var streams []*openStream
			for _, h := range streamHandlers(node, configured, false, nil) {
				for i := range 30 {
					streams = append(streams, openAs(t, h, "", []string{"path=rooms", "path=rooms&pace=1m", "path=rooms&progress=7s&since=1"}[i%3]))
				}
			}
			endedAfter := func(d time.Duration) (n int) {
				time.Sleep(d)
				synctest.Wait()
				for _, s := range streams {
					if s.ended.Load() {
						n++
					}
				}
				return n
			}
			early, middle, late := endedAfter(age*8/10-1), endedAfter(age/10), endedAfter(age/10+1)
			if early != 0 || middle == 0 || middle == len(streams) || late != len(streams) {
				t.Errorf("age %v: %d, %d and %d of %d streams have ended at 80, 90 and 100%%", age, early, middle, late, len(streams))
			}
			for _, s := range streams {
				s.expect(t, 200, "\n\nretry: 100\n\n", "event: error")
			}
		})
	}
}

func TestStreamsWithTheHighestAgeDoNotEnd(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		endless := streamHandlers(node, math.MaxInt64, false, nil)
		streams := []*openStream{
			openAs(t, endless["API"], "", "path=rooms"), openAs(t, endless["API"], "", "path=rooms&every=true"), openAs(t, endless["feed"], "", ""),
		}
		time.Sleep(6 * time.Minute)
		for i, s := range streams {
			if s.ended.Load() {
				t.Errorf("stream %d has ended:\n%s", i, s.text())
			}
		}
	})
}

// The last event has the node's revision, so that an idle watch resumes whatever the history has lost meanwhile.
func TestWatchEndsWithItsRevision(t *testing.T) {
	for _, parameters := range []string{
		"", "pace=1m", "delta=true", "only-revisions=true",
		"every=true", "end-when-slow=true", "every=true&since=1", "every=true&pace=1m", "every=true&progress=7s&only-children=true",
	} {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			s := openAs(t, streamHandlers(node, 10*time.Second, false, nil)["API"], "", "path=rooms&"+parameters)
			time.Sleep(7500 * time.Millisecond)
			mustApply(t, node, cluster.Put(tree.Path{"elsewhere"}, 1))
			early := s.ended.Load()
			time.Sleep(2500 * time.Millisecond)
			synctest.Wait()
			want := fmt.Sprintf("event: progress\nid: %d\ndata: {\"revision\":%[1]d}\n\nretry: 100\n\n", node.Tree().Revision())
			if early || !s.ended.Load() || !strings.HasSuffix(s.text(), want) {
				t.Errorf("%s: ended early: %t, in time: %t:\n%s", parameters, early, s.ended.Load(), s.text())
			}
		})
	}
}

// Another record of the collection changes during each stream, which does not change the result.
func TestWatchWithoutHistoryIsNotResetAtItsAge(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		h := web.Handler(node, web.Config{Authorize: readsAndWrites, MaxStreamAge: 10 * time.Second})
		parameters := "text=" + url.QueryEscape(`rooms[members.anna = true keyed] $value`)
		s := openAs(t, h, "", parameters)
		for n := range 3 {
			mustApply(t, node, cluster.Put(tree.Path{"rooms", "bob", "secret"}, n))
			s = openAs(t, h, "", parameters+"&since="+s.idAtEnd(t))
			s.expect(t, 200, "event: synced", "reset", "result")
		}
	})
}

// idAtEnd waits until the stream has aged, and returns its last ID.
func (s *openStream) idAtEnd(t *testing.T) string {
	t.Helper()
	time.Sleep(10 * time.Second)
	synctest.Wait()
	text := s.text()
	if !s.ended.Load() || !strings.HasSuffix(text, "retry: 100\n\n") {
		t.Fatalf("the stream has not aged:\n%s", text)
	}
	id, _, _ := strings.Cut(text[strings.LastIndex(text, "id: ")+len("id: "):], "\n")
	return id
}

// withoutProgress is a node whose watches withhold their progress events.
type withoutProgress struct {
	*cluster.Node
	t *testing.T
}

func (n withoutProgress) Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) {
		withheld := false
		for event, err := range n.Node.Watch(ctx, query, options...) {
			switch {
			case event.Progress && withheld:
				n.t.Error("the watch repeats its progress event, which would keep a CPU busy")
				return
			case event.Progress:
				withheld = true
			case !yield(event, err):
				return
			}
		}
	}
}

func TestStreamAgesWithoutItsLastEvent(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		h := web.Handler(withoutProgress{node, t}, web.Config{Authorize: readsAndWrites, MaxStreamAge: time.Second, EventTimeout: time.Second})
		openAs(t, h, "", "path=rooms").idAtEnd(t)
	})
}

func TestSlowReaderOfEveryChangeDoesNotOutlastTheAge(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		api := streamHandlers(node, 3*time.Second, false, nil)["API"]
		response, err := (&http.Client{Transport: fakehttp.Handler(api.ServeHTTP)}).Get("http://a/v1/watch?path=n&every=true")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		for n := range 20 {
			mustApply(t, node, cluster.Put(tree.Path{"n"}, fmt.Sprint(n, strings.Repeat("x", 100_000))))
		}
		start, events := time.Now(), 0
		for lines := bufio.NewReader(response.Body); err == nil; {
			var line string
			line, err = lines.ReadString('\n')
			if strings.HasPrefix(line, "data:") {
				events++
				time.Sleep(time.Second)
			}
		}
		if err != io.EOF || events < 3 || time.Since(start) > 6*time.Second {
			t.Errorf("%d events in %v, and then %v", events, time.Since(start), err)
		}
	})
}

func TestGoClientFollowsEveryChangeBetweenStreams(t *testing.T) {
	for name, test := range map[string]struct {
		authorize func(*http.Request) (web.Rights, error)
		// path is written during the watch of "n".
		path   string
		resets bool
	}{
		"with history":             {policy.Everyone, "n", false},
		"without history":          {readsAndWrites, "n", true},
		"without history and idle": {readsAndWrites, "other", false},
	} {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			var signedOut atomic.Bool
			api := web.Handler(node, web.Config{Authorize: test.authorize, MaxStreamAge: time.Second})
			nodes := agingClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if signedOut.Load() {
					w.WriteHeader(http.StatusForbidden)
					return
				}
				api.ServeHTTP(w, r)
			}))
			mustApply(t, node, cluster.Put(tree.Path{"n"}, 0))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var watching sync.WaitGroup
			var ended error
			last, resets := node.Tree().Revision(), 0
			watching.Go(func() {
				for event, err := range nodes.Watch(ctx, tree.Path{"n"}, client.EveryChange(), client.Since(last)) {
					ended = err
					if err != nil {
						return
					}
					if event.Reset {
						resets++
					}
					if event.Revision <= last || event.Revision > last+1 && !event.Reset {
						t.Errorf("%s: revision %d follows %d", name, event.Revision, last)
					}
					last = event.Revision
				}
			})
			time.Sleep(500 * time.Millisecond)
			for n := range 50 {
				mustApply(t, node, cluster.Put(tree.Path{test.path}, n+1))
				time.Sleep(130 * time.Millisecond)
			}
			time.Sleep(time.Second)
			item, _ := node.Tree().Get(tree.Path{"n"})
			signedOut.Store(true)
			time.Sleep(2 * time.Second)
			mustApply(t, node, cluster.Put(tree.Path{"n"}, "after the sign-out"))
			watching.Wait()
			if !errors.Is(ended, client.ErrForbidden) || last != item.Modified() || resets > 0 != test.resets {
				t.Errorf("%s: the watch ends at revision %d, want %d, after %d resets with %v", name, last, item.Modified(), resets, ended)
			}
		})
	}
}

// A consumer that asks for end-when-slow expects an error in place of a reset, so it may not look for one.
func TestGoClientDoesNotResetAWatchThatEndsWhenSlow(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		api, n := web.Handler(node, web.Config{Authorize: readsAndWrites, MaxStreamAge: time.Second}), 0
		nodes := agingClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n++
			mustApply(t, node, cluster.Put(tree.Path{"n"}, n))
			api.ServeHTTP(w, r)
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for event, err := range nodes.Watch(ctx, tree.Path{"n"}, client.EveryChange(), client.Param("end-when-slow", "true")) {
			if event.Reset || err != nil && !errors.Is(err, client.ErrForbidden) {
				t.Fatalf("got %+v, %v", event, err)
			}
		}
	})
}

func TestAgeDoesNotCutAnEventShort(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		feed := streamHandlers(node, time.Second, false, nil)["feed"]
		response, err := (&http.Client{Transport: fakehttp.Handler(feed.ServeHTTP)}).Get("http://a/")
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewReader(response.Body)
		_, _ = lines.Peek(1)
		secret := strings.Repeat("x", 300_000) + "end"
		mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, secret))
		time.Sleep(2 * time.Second)
		text, _ := io.ReadAll(lines)
		if !strings.HasSuffix(string(text), secret+`"},"exists":true}`+"\n\nretry: 100\n\n") {
			t.Errorf("the stream ends with %q", text[max(len(text)-80, 0):])
		}
	})
}

// The client's other address never responds, so a visit there would be a long pause.
func TestGoClientPassesThroughMiddlewareWithoutAPause(t *testing.T) {
	for _, name := range []string{"feed", "API"} {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			var signedOut atomic.Bool
			var requests atomic.Int64
			h := streamHandlers(node, 5*time.Second, true, nil)[name]
			middleware := fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				if signedOut.Load() {
					w.WriteHeader(http.StatusUnauthorized)
					return
				}
				h.ServeHTTP(w, r)
			})
			nodes, err := client.New(client.Config{Addresses: []string{"a", "frozen"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				if strings.HasPrefix(r.URL.Host, "frozen") {
					<-r.Context().Done()
					return nil, context.Cause(r.Context())
				}
				return middleware.RoundTrip(r)
			})})
			if err != nil {
				t.Fatal(err)
			}
			var watching sync.WaitGroup
			var revision atomic.Uint64
			var connections []string
			var ended error
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			watching.Go(func() {
				for event, err := range nodes.Watch(ctx, tree.Path{"rooms", "anna"}, client.OnConnect(func(at string) { connections = append(connections, at) })) {
					ended = err
					if err == nil && revision.Swap(event.Revision) >= event.Revision {
						t.Errorf("%s: revision %d is repeated", name, event.Revision)
					}
				}
			})
			time.Sleep(20 * time.Second)
			for n := range 100 {
				mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, n))
				time.Sleep(250 * time.Millisecond)
				if got, want := revision.Load(), node.Tree().Revision(); got != want {
					t.Errorf("%s: the client has revision %d, want %d", name, got, want)
				}
			}
			signedOut.Store(true)
			time.Sleep(5 * time.Second)
			mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, "after the sign-out"))
			watching.Wait()
			if ended == nil || ctx.Err() != nil || revision.Load() == node.Tree().Revision() || requests.Load() < 6 {
				t.Errorf("%s: the watch ends at revision %d after %d requests with %v", name, revision.Load(), requests.Load(), ended)
			}
			if len(connections) != 2 || slices.Index(connections, "") != 1 {
				t.Errorf("%s: OnConnect got %q", name, connections)
			}
		})
	}
}

func TestStreamWithAnUnsentBodyIsLikeAnyOther(t *testing.T) {
	for _, name := range []string{"feed", "API"} {
		for _, body := range []string{"Content-Length: 1\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n", "Content-Length: 1\r\n\r\nx"} {
			for _, end := range []string{"revocation", "disconnect", "age"} {
				t.Run(fmt.Sprintf("%s %q %s", name, body, end), func(t *testing.T) {
					withRooms(t, func(t *testing.T, node *cluster.Node) {
						var refused atomic.Bool
						h := streamHandlers(node, 30*time.Second, true, &refused)[name]
						conn := dialServer(t, &http.Server{Handler: h})
						fmt.Fprint(conn, "GET /v1/watch?path=rooms.anna HTTP/1.1\r\nHost: a\r\n", body)
						var received feedStream
						var closed atomic.Bool
						go func() {
							io.Copy(&received, conn)
							closed.Store(true)
						}()
						time.Sleep(5 * time.Second)
						openAs(t, h, "", "path=rooms").expect(t, 429, "busy")
						switch end {
						case "revocation":
							refused.Store(true)
							time.Sleep(web.DefaultKeepAlive)
							refused.Store(false)
						case "disconnect":
							conn.Close()
							time.Sleep(time.Second)
						case "age":
							time.Sleep(30 * time.Second)
						}
						openAs(t, h, "", "path=rooms").expect(t, 200, "of anna")
						if !closed.Load() || !strings.Contains(received.bytes.String(), "of anna") {
							t.Errorf("closed: %v, after the response %q", closed.Load(), &received.bytes)
						}
					})
				})
			}
		}
	}
}

// dialServer starts server on an in-memory network, and returns a connection to it.
func dialServer(t *testing.T, server *http.Server) net.Conn {
	network := memnet.New()
	listener, err := network.Host("server").Listen(t.Context(), "server:80")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	conn, err := network.Host("client").Dial(t.Context(), "server:80")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		server.Close()
		time.Sleep(time.Second) // net/http lingers for 500 ms on a connection that it closes
	})
	return conn
}

// readsAndWrites grants no permission for the past.
func readsAndWrites(*http.Request) (web.Rights, error) {
	return func(right web.Right, _ tree.Path) bool { return right == web.Read || right == web.Write }, nil
}

// agingClient returns a client of h. Each request takes 300 ms to arrive, so that writes fall between two streams.
func agingClient(t *testing.T, h http.Handler) *client.Client {
	nodes, err := client.New(client.Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(300 * time.Millisecond)
		if r.Body == nil {
			r.Body = http.NoBody
		}
		h.ServeHTTP(w, r)
	})})
	if err != nil {
		t.Fatal(err)
	}
	return nodes
}

func TestGoClientMissesNoChildBetweenStreams(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		at := tree.Path{"items"}
		api := web.Handler(node, web.Config{Authorize: readsAndWrites, MaxStreamAge: time.Second})
		feed := web.Feed(node, web.FeedConfig{Select: selecting("anna", tree.Subtree(at), nil), MaxStreamAge: time.Second})
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		copies := []map[string]bool{{}, {}}
		for i, h := range []http.Handler{api, feed} {
			nodes := agingClient(t, h)
			watching.Go(func() {
				for event, err := range nodes.Watch(ctx, at, client.OnlyChildren()) {
					if err != nil && ctx.Err() == nil {
						t.Error(err)
					}
					if event.Reset {
						clear(copies[i])
					}
					for _, child := range event.Children {
						copies[i][child.Key] = true
						if child.Deleted {
							delete(copies[i], child.Key)
						}
					}
				}
			})
		}
		want := map[string]bool{}
		for n := range 100 {
			added, deleted := fmt.Sprint("k", n), fmt.Sprint("k", n/2-1)
			mustApply(t, node, cluster.Put(at.Child(added), n), cluster.Delete(at.Child(deleted)))
			want[added] = true
			delete(want, deleted)
			time.Sleep(130 * time.Millisecond)
		}
		time.Sleep(time.Second)
		cancel()
		watching.Wait()
		for i, got := range copies {
			if !maps.Equal(got, want) {
				t.Errorf("client %d has %v, want %v", i, got, want)
			}
		}
	})
}

func TestLockOutlastsTheStreamsThatWatchIt(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		nodes := agingClient(t, web.Handler(node, web.Config{Authorize: readsAndWrites, MaxStreamAge: time.Second}))
		lock, err := nodes.Acquire(t.Context(), tree.Path{"locks", "a"}, 15*time.Second, "anna")
		if err != nil {
			t.Fatal(err)
		}
		held, stop := nodes.Hold(t.Context(), lock)
		defer stop()
		time.Sleep(time.Minute)
		if held.Err() != nil {
			t.Fatal(context.Cause(held))
		}
		mustApply(t, node, cluster.Delete(lock.Entry))
		time.Sleep(600 * time.Millisecond)
		if held.Err() == nil {
			t.Error("the holder has not noticed that its lock is broken")
		}
		time.Sleep(time.Second)
	})
}

func TestWatchResumesWhileItsCallerExceedsItsRate(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		rules, err := policy.Parse(fmt.Appendf(nil, `{"caller":{"token":%q,"may":{"":"read"},"rate":"2/h"}}`, policy.SumOf("caller")))
		if err != nil {
			t.Fatal(err)
		}
		handler := web.Handler(node, web.Config{Authorize: rules.Authorize})
		for range 2 {
			expectAs(t, handler, "caller", "GET /v1/state/data", "200 ")
		}
		client := serve(t, &http.Server{Handler: handler})
		resuming := http.Header{"Authorization": asCaller["Authorization"], "Last-Event-Id": {"1"}}
		for i, step := range []struct {
			target string
			header http.Header
			status int
		}{
			{"/v1/watch?path=data", asCaller, 429},
			{"/v1/watch?path=data", resuming, 200},
			{"/v1/watch?path=data&since=1", asCaller, 200},
			{"/v1/watch?path=data", resuming, 429}, // resuming is no way around the limit
		} {
			w := watch(t, client, step.target, step.header)
			if w.response.StatusCode != step.status {
				t.Errorf("request %d: %s, want %d", i, w.response.Status, step.status)
			}
			w.disconnect()
		}
	})
}
