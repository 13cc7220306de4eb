package web_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

type feedRoom struct {
	Members map[string]bool `json:"members"`
	Secret  string          `json:"secret"`
}

type selectFunc = func(*http.Request, tree.Path) (string, tree.Query, error)

// roomsBySession selects the rooms of the user that the tree has for the request's token.
func roomsBySession(node *cluster.Node) selectFunc {
	return func(r *http.Request, _ tree.Path) (string, tree.Query, error) {
		user, ok := node.Tree().Get(tree.Path{"sessions", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")})
		if !ok {
			return "", tree.Query{}, web.ErrUnauthenticated
		}
		name := user.Value().Str()
		query, err := cluster.NewMap[feedRoom](node, tree.Path{"rooms"}).Query(tree.FieldAt("members", name).Equals(true))
		return name, query, err
	}
}

func selecting(caller string, query tree.Query, err error) selectFunc {
	return func(*http.Request, tree.Path) (string, tree.Query, error) { return caller, query, err }
}

// withRooms runs test on a node on which anna and bob each have a session and a room. Its revision is 1.
func withRooms(t *testing.T, test func(t *testing.T, node *cluster.Node)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		var ops []cluster.Op
		for _, user := range []string{"anna", "bob"} {
			ops = append(ops, cluster.Put(tree.Path{"sessions", user}, user),
				cluster.Put(tree.Path{"rooms", user}, feedRoom{map[string]bool{user: true}, "of " + user}))
		}
		mustApply(t, c.Node("a"), ops...)
		test(t, c.Node("a"))
	})
}

func mustApply(t *testing.T, node *cluster.Node, ops ...cluster.Op) {
	t.Helper()
	if _, err := node.Apply(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

// openStream is a request whose response is read in the background.
type openStream struct {
	status int
	header http.Header
	body   feedStream
	ended  atomic.Bool
	close  func()
}

func openAs(t *testing.T, h http.Handler, token, parameters string) *openStream {
	ctx, cancel := context.WithCancel(t.Context())
	r := httptest.NewRequestWithContext(ctx, "GET", "/v1/watch?"+parameters, nil)
	r.Header.Set("Authorization", "Bearer "+token)
	response, _ := fakehttp.Handler(h.ServeHTTP).RoundTrip(r)
	s := &openStream{status: response.StatusCode, header: response.Header, close: func() { cancel(); synctest.Wait() }}
	go func() {
		io.Copy(&s.body, response.Body)
		s.ended.Store(true)
	}()
	synctest.Wait()
	return s
}

func (s *openStream) text() string {
	s.body.mu.Lock()
	defer s.body.mu.Unlock()
	return s.body.bytes.String()
}

// expect checks the status, that the response has the text has, and that it lacks all others.
func (s *openStream) expect(t *testing.T, status int, has string, lacks ...string) {
	t.Helper()
	text := s.text()
	if s.status != status || !strings.Contains(text, has) {
		t.Errorf("got status %d, want %d with %q:\n%s", s.status, status, has, text)
	}
	for _, part := range lacks {
		if strings.Contains(text, part) {
			t.Errorf("the response has %q:\n%s", part, text)
		}
	}
}

func TestFeedBeginsEveryStreamWithAReset(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, "new"))
		feed := web.Feed(node, web.FeedConfig{Select: roomsBySession(node)})
		for _, since := range []string{"", "since=0", "since=1", "since=2", "since=99", "since=99-0123456789abcdef~5"} {
			for _, form := range []string{"", "&delta=true", "&changes=true", "&only-changes=true", "&only-children=true"} {
				s := openAs(t, feed, "anna", since+form)
				s.expect(t, 200, `"reset":true`, "bob", "of anna")
				s.expect(t, 200, `"secret":"new"`)
				if got, want := strings.Contains(s.text(), "rolled_back"), since == "since=99"; got != want {
					t.Errorf("%s: rolled_back is %v, want %v", since, got, want)
				}
				s.close()
			}
		}
	})
}

func TestFeedRejectsParametersForOtherQueriesAndThePast(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		feed := web.Feed(node, web.FeedConfig{Select: roomsBySession(node)})
		for _, parameters := range []string{
			"revision=x", "gstate-stream=x", "rev=1", "at=1h", "every=true", "end-when-slow=true", "only-revisions=true", "path=a&path=b", "path=a..b", "since=x",
		} {
			openAs(t, feed, "anna", parameters).expect(t, 400, `"invalid"`)
		}
		for _, parameters := range []string{"path=rooms.bob", "text=rooms.bob", "query=1"} {
			openAs(t, feed, "anna", parameters).expect(t, 200, "of anna", "bob")
		}
	})
}

func TestFeedRefusals(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		rooms := tree.Subtree(tree.Path{"rooms"})
		for _, test := range []struct {
			choose selectFunc
			status int
			text   string
		}{
			{nil, 403, "Select is nil"},
			{selecting("anna", tree.Query{}, nil), 403, "zero Query"},
			{selecting("anna", tree.Subtree(tree.Path{}), nil), 403, "zero Query"},
			{selecting("", rooms, nil), 401, "unauthenticated"},
			{selecting("anna", rooms, fmt.Errorf("%w: log in", web.ErrUnauthenticated)), 401, "log in"},
			{selecting("anna", rooms, fmt.Errorf("%w: banned", web.ErrForbidden)), 403, "banned"},
			{selecting("anna", rooms, fmt.Errorf("%w: %w", web.ErrUnauthenticated, cluster.ErrInvalid)), 401, "authentication failed: invalid"},
			{selecting("anna", rooms, fmt.Errorf("%w: %w", web.ErrForbidden, cluster.ErrNotFound)), 403, "permission denied: item not found"},
			{selecting("anna", rooms, errors.New("cannot decode bob")), 500, "internal"},
			{selecting("anna", rooms, &cluster.Error{Path: tree.Path{"rooms", "bob"}, Err: cluster.ErrNotFound}), 404, "not_found"},
		} {
			openAs(t, web.Feed(node, web.FeedConfig{Select: test.choose}), "", "").expect(t, test.status, test.text, "bob")
		}
	})
}

// failingWatch is a node whose watches fail with an error about bob's room.
type failingWatch struct {
	*cluster.Node
	afterEvent bool
}

func (n failingWatch) Watch(context.Context, tree.Query, ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) {
		if !n.afterEvent || yield(cluster.Event{Revision: 1}, nil) {
			yield(cluster.Event{}, &cluster.Error{Path: tree.Path{"rooms", "bob"}, Err: cluster.ErrTooLarge})
		}
	}
}

func TestFeedConcealsTheNodesErrors(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		for afterEvent, status := range map[bool]int{false: 413, true: 200} {
			feed := web.Feed(failingWatch{node, afterEvent}, web.FeedConfig{Select: roomsBySession(node)})
			openAs(t, feed, "anna", "").expect(t, status, "too_large", "bob")
		}
	})
}

// failedNode is a node that has stopped with an error about bob's room.
type failedNode struct{ *cluster.Node }

func (failedNode) Err() error { return errors.New("cannot apply the write to rooms.bob") }

func TestFeedConcealsWhyItsNodeHasStopped(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		node.Close()
		openAs(t, web.Feed(failedNode{node}, web.FeedConfig{Select: roomsBySession(node)}), "anna", "").expect(t, 503, "closed", "bob")
		openAs(t, web.Handler(failedNode{node}, web.Config{Authorize: policy.Everyone}), "", "path=rooms").expect(t, 503, "rooms.bob")
	})
}

// The node's refusal states how much memory all its watches use.
func TestFeedConcealsARefusalForMemory(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, rooms := c.Node("a"), map[string]feedRoom{}
		for i := range 1000 {
			rooms[fmt.Sprint(i)] = feedRoom{Secret: fmt.Sprint(i)}
		}
		mustApply(t, node, cluster.Put(tree.Path{"rooms"}, rooms))
		const text = `rooms[secret > "1"] {secret}`
		query, err := tree.ParseQueryText(text)
		feed := web.Feed(node, web.FeedConfig{Select: selecting("anna", query, err)})
		api := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for node.WorkMemory().Used < node.WorkMemory().Limit { // small watches are never refused for memory
			if s := openAs(t, api, "", "path=idle"); s.status != 200 {
				t.Fatalf("%s with %+v", s.text(), node.WorkMemory())
			}
		}
		openAs(t, api, "", "text="+url.QueryEscape(text)).expect(t, 429, "watches use")
		openAs(t, feed, "", "").expect(t, 429, `"busy"`, "memory", "watches use")
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}

func TestFeedEndsWhenTheSelectionChanges(t *testing.T) {
	room := func(user string) tree.Query { return tree.Subtree(tree.Path{"rooms", user}) }
	for name, test := range map[string]struct {
		next selectFunc
		code string // of the error event, if there is one
	}{
		"another caller": {selecting("bob", room("anna"), nil), ""},
		"a failure":      {selecting("anna", room("anna"), errors.New("failure")), ""},
		// The node's own errors of these kinds are sent as events.
		"too large":          {selecting("anna", room("anna"), fmt.Errorf("bob: %w", cluster.ErrTooLarge)), ""},
		"no leader":          {selecting("anna", room("anna"), fmt.Errorf("bob: %w", cluster.ErrNoLeader)), ""},
		"slow":               {selecting("anna", room("anna"), fmt.Errorf("bob: %w", cluster.ErrSlow)), ""},
		"a logout":           {selecting("anna", room("anna"), web.ErrUnauthenticated), `"unauthenticated"`},
		"a ban":              {selecting("anna", room("anna"), web.ErrForbidden), `"forbidden"`},
		"a ban with a cause": {selecting("anna", room("anna"), errors.Join(web.ErrForbidden, cluster.ErrNotFound)), `"forbidden"`},
	} {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", idle ", idle), func(t *testing.T) {
				withRooms(t, func(t *testing.T, node *cluster.Node) {
					var changed atomic.Bool
					s := openAs(t, web.Feed(node, web.FeedConfig{KeepAlive: time.Second, Select: func(r *http.Request, p tree.Path) (string, tree.Query, error) {
						if changed.Load() {
							return test.next(r, p)
						}
						return "anna", room("anna"), nil
					}}), "", "")
					changed.Store(true)
					if idle {
						time.Sleep(time.Second)
						synctest.Wait()
					} else {
						mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, "later"))
					}
					s.expect(t, 200, test.code, "later", "bob", "keep-alive")
					if !s.ended.Load() || strings.Contains(s.text(), "event: error") != (test.code != "") {
						t.Errorf("ended: %v, want an end with the error code %q:\n%s", s.ended.Load(), test.code, s.text())
					}
				})
			})
		}
	}
}

// An EventSource gives up after an error response.
func TestFeedStartsOverIfTheSelectionChangesBeforeTheFirstEvent(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		changing := func(times int64) http.Handler {
			var calls atomic.Int64
			return web.Feed(node, web.FeedConfig{Select: func(*http.Request, tree.Path) (string, tree.Query, error) {
				if n := calls.Add(1); n <= times {
					return fmt.Sprint("bob ", n), tree.Subtree(tree.Path{"rooms", "bob"}), nil
				}
				return "anna", tree.Subtree(tree.Path{"rooms", "anna"}), nil
			}})
		}
		openAs(t, changing(1), "", "").expect(t, 200, "of anna", "bob")
		openAs(t, changing(1000), "", "").expect(t, 500, "another caller or query", "bob")
	})
}

func TestFeedFollowsLinksOnlyOnRequest(t *testing.T) {
	for _, target := range []tree.Path{{"rooms", "bob", "secret"}, {"sessions", "bob"}, {"rooms"}} {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			mustApply(t, node, cluster.Put(tree.Path{"rooms", "note"}, "of bob"))
			query, err := tree.Subtree(tree.Path{"rooms"}).Select(tree.Each(tree.Fields("secret")).Where(tree.FieldAt("members", "anna").Equals(true)))
			cfg := web.FeedConfig{Select: selecting("anna", query, err)}
			open, whole := openAs(t, web.Feed(node, cfg), "", ""), openAs(t, web.Feed(node, web.FeedConfig{Select: roomsBySession(node)}), "anna", "")
			mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, tree.LinkValue(target)))
			open.expect(t, 200, "FollowLinks", "bob")
			whole.expect(t, 200, "$ref", "of bob", "error")
			openAs(t, web.Feed(node, cfg), "", "").expect(t, 403, "FollowLinks", "bob")
			cfg.FollowLinks = true
			openAs(t, web.Feed(node, cfg), "", "").expect(t, 200, "bob")
		})
	}
}

func TestMaxCallerWatches(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		named := func(r *http.Request) (web.Rights, error) {
			web.SetAuthor(r, r.Header.Get("Authorization"))
			return func(web.Right, tree.Path) bool { return true }, nil
		}
		const many = 20
		for name, test := range map[string]struct {
			handler http.Handler
			limit   int
		}{
			"a feed's default": {web.Feed(node, web.FeedConfig{Select: roomsBySession(node)}), 16},
			"a feed":           {web.Feed(node, web.FeedConfig{Select: roomsBySession(node), MaxCallerWatches: 2, MaxWatches: 3}), 2},
			"the API":          {web.Handler(node, web.Config{Authorize: named, MaxCallerWatches: 2}), 2},
			"the default":      {web.Handler(node, web.Config{Authorize: named}), many},
			"unnamed callers":  {web.Handler(node, web.Config{Authorize: policy.Everyone, MaxCallerWatches: 2}), many},
		} {
			t.Log(name)
			var last *openStream
			for n := range many {
				if s := openAs(t, test.handler, "anna", "path=rooms"); n < test.limit {
					s.expect(t, 200, "of anna")
					last = s
				} else {
					s.expect(t, 429, "MaxCallerWatches")
				}
			}
			openAs(t, test.handler, "bob", "path=rooms").expect(t, 200, "of bob")
			last.close()
			openAs(t, test.handler, "anna", "path=rooms").expect(t, 200, "of anna")
		}
	})
}

// No write separates the two results, so they have the same revision.
func TestGoClientGetsTheResultOfAnotherUserAtTheSameRevision(t *testing.T) {
	for _, options := range [][]client.Option{nil, {client.OnlyChildren()}} {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			var user atomic.Value
			user.Store("anna")
			feed := web.Feed(node, web.FeedConfig{Select: func(*http.Request, tree.Path) (string, tree.Query, error) {
				name := user.Load().(string)
				return name, tree.Subtree(tree.Path{"rooms", name}), nil
			}})
			nodes, err := client.New(client.Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(feed.ServeHTTP)})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for event, err := range nodes.Watch(ctx, nil, options...) {
				got, _ := json.Marshal(event)
				if err != nil || !event.Reset || !strings.Contains(string(got), fmt.Sprint("of ", user.Load())) {
					t.Fatalf("%v gets %s, error %v", user.Load(), got, err)
				}
				if user.Swap("bob") == "bob" {
					break
				}
			}
		})
	}
}
