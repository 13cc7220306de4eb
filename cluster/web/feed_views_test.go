package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type viewsFunc = func(*http.Request) (string, map[string]tree.Query, error)

func viewing(views map[string]tree.Query) viewsFunc {
	return func(*http.Request) (string, map[string]tree.Query, error) { return "anna", views, nil }
}

// asView serves the query of choose as the only view.
func asView(choose selectFunc) viewsFunc {
	return func(r *http.Request) (string, map[string]tree.Query, error) {
		caller, query, err := choose(r, nil)
		return caller, map[string]tree.Query{"only": query}, err
	}
}

// forBothFunctions runs test once for Select and once for Views. configure returns that kind of configuration.
func forBothFunctions(t *testing.T, test func(t *testing.T, configure func(selectFunc) web.FeedConfig)) {
	t.Run("Select", func(t *testing.T) {
		test(t, func(choose selectFunc) web.FeedConfig { return web.FeedConfig{Select: choose} })
	})
	t.Run("Views", func(t *testing.T) {
		test(t, func(choose selectFunc) web.FeedConfig { return web.FeedConfig{Views: asView(choose)} })
	})
}

func queryOf(t testing.TB, text string) tree.Query {
	t.Helper()
	query, err := tree.ParseQueryText(text)
	if err != nil {
		t.Fatal(err)
	}
	return query
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expectLast checks the data of the last event.
func (s *openStream) expectLast(t *testing.T, want string) {
	t.Helper()
	text := s.text()
	got, _, _ := strings.Cut(text[max(strings.LastIndex(text, "data: "), 0):], "\n")
	if got != "data: "+want || s.ended.Load() {
		t.Errorf("ended: %v, want an open stream whose last event is %s:\n%s", s.ended.Load(), want, text)
	}
}

func TestViewsSendOnlyWhatChangedAtOneRevision(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, long := c.Node("a"), strings.Repeat("x", 60)
		type task struct {
			State string `json:"state"`
			Text  string `json:"text"`
		}
		tasks := cluster.NewMap[task](node, tree.Path{"tasks"})
		open, _ := tasks.Query(tree.FieldAt("state").Equals("open"))
		done, _ := tasks.Query(tree.FieldAt("state").Equals("done"))
		count, _ := tasks.CountQuery(tree.FieldAt("state").Equals("open"))
		feed := web.Feed(node, web.FeedConfig{Views: viewing(map[string]tree.Query{"open": open, "a/b~": done, "count": count, "note": queryOf(t, "note")})})
		s, whole := openAs(t, feed, "", ""), openAs(t, feed, "", "delta=false")
		const empty = `{"revision":0,"result":{"a/b~":{},"count":0,"note":null,"open":{}},"exists":true,"synced":true,"reset":true}`
		mustApply(t, node, cluster.Put(tree.Path{"tasks", "0"}, task{State: "hidden"}))
		s.expectLast(t, empty)
		whole.expectLast(t, empty)

		mustApply(t, node, cluster.Put(tree.Path{"tasks", "1"}, task{"open", long}), cluster.Put(tree.Path{"tasks", "2"}, task{"open", "b"}),
			cluster.Put(tree.Path{"tasks", "3"}, task{"done", long}), cluster.Put(tree.Path{"note"}, 1))
		mustApply(t, node, cluster.Put(tree.Path{"tasks", "2", "state"}, "done"))
		s.expectLast(t, `{"revision":3,"patch":[{"op":"add","path":"/a~1b~0/2","value":{"state":"done","text":"b"}},`+
			`{"op":"replace","path":"/count","value":1},{"op":"remove","path":"/open/2"}],"exists":true}`)
		mustApply(t, node, cluster.Delete(tree.Path{"note"}))
		s.expectLast(t, `{"revision":4,"patch":[{"op":"replace","path":"/note","value":null}],"exists":true}`)
		mustApply(t, node, cluster.Delete(tree.Path{"tasks"}))
		whole.expectLast(t, `{"revision":5,"result":{"a/b~":{},"count":0,"note":null,"open":{}},"exists":true}`)
	})
}

func TestViewsRefusals(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		room, many := queryOf(t, "rooms.anna"), map[string]tree.Query{}
		for i := range web.MaxViews {
			many[fmt.Sprint(i)] = room
		}
		feed := web.Feed(node, web.FeedConfig{Views: viewing(many)})
		open := openAs(t, feed, "", "")
		open.expect(t, 200, "of anna")
		for _, parameters := range []string{"changes=true", "only-changes=true", "only-children=true", "every=true", "rev=1"} {
			openAs(t, feed, "", parameters).expect(t, 400, `"invalid"`)
		}
		open.close()
		many["more"] = room
		openAs(t, feed, "", "").expect(t, 413, "65 views, and the limit is 64")

		one := viewing(map[string]tree.Query{"room": room})
		for text, cfg := range map[string]web.FeedConfig{
			"zero Query":   {Views: viewing(map[string]tree.Query{"room": room, "zero": {}})},
			"UTF-8":        {Views: viewing(map[string]tree.Query{"\xff": room})},
			"set only one": {Views: one, Select: selecting("anna", room, nil)},
		} {
			openAs(t, web.Feed(node, cfg), "", "").expect(t, 403, text, "of anna")
		}
		openAs(t, web.Feed(node, web.FeedConfig{Views: asView(selecting("anna", room, fmt.Errorf("bob")))}), "", "").expect(t, 500, "internal", "bob")
	})
}

func TestViewsCountAsOneStreamAndReleaseTheirMemory(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		before := node.WorkMemory().Used
		feed := web.Feed(node, web.FeedConfig{MaxCallerWatches: 1, Views: viewing(map[string]tree.Query{
			"a": queryOf(t, `rooms[secret = "a"]`), "b": queryOf(t, `rooms[secret = "b"]`),
		})})
		s := openAs(t, feed, "", "")
		s.expect(t, 200, `"result":{"a":`)
		openAs(t, feed, "", "").expect(t, 429, "MaxCallerWatches")
		during := node.WorkMemory().Used
		s.close()
		after := node.WorkMemory().Used
		if during <= before || after != before {
			t.Errorf("the account has %d bytes before the stream, %d during and %d after it", before, during, after)
		}
	})
}

func TestViewsFollowLinksOnlyOnRequest(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		cfg := web.FeedConfig{Views: viewing(map[string]tree.Query{"a": queryOf(t, "sessions.anna"), "b": queryOf(t, "rooms[members.anna = true] {secret}")})}
		s := openAs(t, web.Feed(node, cfg), "", "")
		mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, tree.LinkValue(tree.Path{"rooms", "bob", "secret"})))
		s.expect(t, 200, "FollowLinks", "bob")
		openAs(t, web.Feed(node, cfg), "", "").expect(t, 403, "FollowLinks", "bob")
		cfg.FollowLinks = true
		openAs(t, web.Feed(node, cfg), "", "").expect(t, 200, "of bob")
	})
}

// A member of no team has no views.
func TestFeedWithoutViews(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		s := openAs(t, web.Feed(node, web.FeedConfig{Views: viewing(nil)}), "", "progress=1s")
		s.expectLast(t, `{"revision":1,"result":{},"exists":true,"synced":true,"reset":true}`)
		mustApply(t, node, cluster.Put(tree.Path{"other"}, 1))
		pass(time.Second)
		s.expectLast(t, `{"revision":2}`)
		node.Close()
		synctest.Wait()
		if !s.ended.Load() {
			t.Error("the stream outlives its node")
		}
	})
}

// roomOfSession selects the room that the tree has for anna's session.
func roomOfSession(node *cluster.Node) selectFunc {
	return func(*http.Request, tree.Path) (string, tree.Query, error) {
		room, ok := node.Tree().Get(tree.Path{"sessions", "anna"})
		if !ok {
			return "", tree.Query{}, web.ErrUnauthenticated
		}
		return "anna", tree.Subtree(tree.Path{"rooms", room.Value().Str(), "secret"}), nil
	}
}

func TestFeedFollowsMembershipsOnTheSameConnection(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			var calls atomic.Int64
			s := openAs(t, web.Feed(node, configure(func(r *http.Request, p tree.Path) (string, tree.Query, error) {
				calls.Add(1)
				return roomOfSession(node)(r, p)
			})), "", "")
			before := calls.Load()
			pass(10 * time.Second)
			if calls.Load() != before {
				t.Errorf("an idle node has made %d calls", calls.Load()-before)
			}
			for n := range 10 {
				room := []string{"bob", "anna"}[n%2]
				mustApply(t, node, cluster.Put(tree.Path{"sessions", "anna"}, room))
				pass(900 * time.Millisecond)
				events := s.events(t)
				if len(events) != n+2 || !strings.Contains(string(events[n+1].Result), "of "+room) || strings.Count(s.text(), `"reset":true`) != n+2 {
					t.Fatalf("after %d changes:\n%s", n+1, s.text())
				}
			}
			mustApply(t, node, cluster.Put(tree.Path{"sessions", "anna"}, "bob"), cluster.Put(tree.Path{"rooms", "anna", "secret"}, "later"))
			mustApply(t, node, cluster.Put(tree.Path{"rooms", "bob", "secret"}, "new"))
			s.expect(t, 200, `"new"`, "later", "error")
			mustApply(t, node, cluster.Delete(tree.Path{"sessions", "anna"}))
			pass(900 * time.Millisecond)
			s.expect(t, 200, `"unauthenticated"`)
		})
	})
}

func TestFeedEndsIfItsSelectionNeverSettles(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			var step, n atomic.Int64
			s := openAs(t, web.Feed(node, configure(func(*http.Request, tree.Path) (string, tree.Query, error) {
				return "anna", tree.Subtree(tree.Path{fmt.Sprint(n.Add(step.Load()))}), nil
			})), "", "")
			step.Store(1)
			pass(web.DefaultKeepAlive)
			if !s.ended.Load() || len(s.events(t)) != 1 {
				t.Errorf("ended: %v:\n%s", s.ended.Load(), s.text())
			}
		})
	})
}

func TestFeedPassesOnTheServicesParameters(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			feed := web.Feed(node, configure(func(r *http.Request, _ tree.Path) (string, tree.Query, error) {
				return "anna", tree.Subtree(tree.Path{"rooms", r.URL.Query().Get("ticket")}), nil
			}))
			openAs(t, feed, "", "ticket=anna&query={&text=rooms&limit=many&after=x&tag=a&tag=b&read=x").expect(t, 200, "of anna", "bob")
			openAs(t, feed, "", "ticket=anna&pace=x").expect(t, 400, "pace")
		})
	})
}

func TestFeedReportsARevisionOnRequest(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			cfg := configure(roomOfSession(node))
			cfg.MaxWatches = 1
			feed := web.Feed(node, cfg)
			s := openAs(t, feed, "", "")
			ask := func(h http.Handler, revision, status int) {
				t.Helper()
				openAs(t, h, "", fmt.Sprintf("%s=%s&revision=%d", api.StreamParameter, s.header.Get(api.StreamHeader), revision)).expect(t, status, "")
			}
			got := s.header.Get(api.KeepAliveHeader)
			if got != "15000" {
				t.Errorf("the keep-alive interval is %q", got)
			}
			mustApply(t, node, cluster.Put(tree.Path{"other"}, 2))
			ask(feed, 2, 204)
			s.expectLast(t, `{"revision":2}`)

			ask(feed, 1000, 204) // it holds up no lower one
			ask(feed, 4, 204)
			mustApply(t, node, cluster.Put(tree.Path{"other"}, 3))
			s.expectLast(t, `{"revision":2}`)
			mustApply(t, node, cluster.Put(tree.Path{"other"}, 4))
			mustApply(t, node, cluster.Put(tree.Path{"other"}, 5))
			s.expectLast(t, `{"revision":4}`)

			// The views of that revision precede its progress event.
			mustApply(t, node, cluster.Put(tree.Path{"sessions", "anna"}, "bob"))
			ask(feed, 6, 204)
			s.expectLast(t, `{"revision":6}`)
			text := s.text()
			if strings.LastIndex(text, "of bob") < strings.LastIndex(text, `{"revision":4}`) {
				t.Errorf("the stream lacks the new views:\n%s", text)
			}
			ask(web.Feed(node, cfg), 6, 404)
			s.close()
			ask(feed, 6, 404)
		})
	})
}

func TestFeedWaitsForARevisionBeforeItAuthenticates(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			leader, late := c.Node(c.Leader()), c.Followers()[0]
			feed := web.Feed(c.Node(late), configure(roomOfSession(c.Node(late))))
			c.Lag(late, 200*time.Millisecond)
			mustApply(t, leader, cluster.Put(tree.Path{"sessions", "anna"}, "anna"))
			openAs(t, feed, "", "").expect(t, 401, "")
			openAs(t, feed, "", "revision=1").expect(t, 200, `"revision":1`, "rolled_back")
			c.Lag(late, 0)
			openAs(t, feed, "", "revision=99").expect(t, 200, "rolled_back")

			c.Partition(late)
			began := time.Now()
			openAs(t, feed, "", "revision=2&timeout=30s").expect(t, 503, "")
			waited := time.Since(began)
			if waited > 2*time.Second {
				t.Errorf("the request has waited for %v", waited)
			}
			c.Heal()
		})
	})
}

func TestFeedEndsWithoutALeader(t *testing.T) {
	tier.Long(t)
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			mustApply(t, c.Node(c.Leader()), cluster.Put(tree.Path{"note"}, "kept"))
			former, ids := c.Leader(), append(c.Followers(), c.AddMirror())
			c.Converged()
			open := func(id, parameters string) *openStream {
				s := openAs(t, web.Feed(c.Node(id), configure(selecting("anna", queryOf(t, "note"), nil))), "", parameters)
				s.expect(t, 200, "kept")
				return s
			}
			streams := map[string]*openStream{}
			for _, id := range ids {
				streams[id] = open(id, "")
			}
			c.Kill(former)
			c.Advance(30 * time.Second)
			for _, id := range []string{ids[2], ids[0]} { // the mirror needs the quorum of the other two
				s, strict := streams[id], open(id, "require-leader=true")
				if s.ended.Load() {
					t.Fatalf("an election has ended the stream of %s", id)
				}
				c.Partition(id)
				for waited := 0; !strict.ended.Load() && waited < 6000; waited++ {
					if s.ended.Load() {
						t.Fatalf("the stream of %s ends earlier than with require-leader", id)
					}
					pass(10 * time.Millisecond)
				}
				strict.expect(t, 200, "no_leader")
				again := open(id, "")
				pass(100 * time.Millisecond)
				if !s.ended.Load() || again.ended.Load() {
					t.Errorf("%s: the old stream has ended: %v, the new one: %v", id, s.ended.Load(), again.ended.Load())
				}
				s.expect(t, 200, "", "error")
				pass(time.Minute)
				if !again.ended.Load() {
					t.Errorf("the new stream of %s stays open", id)
				}
				c.Heal()
			}
		})
	})
}

func TestFeedExposesItsHeadersToOtherOrigins(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		const origin = "https://app.example.com"
		feed := web.Feed(node, web.FeedConfig{Views: viewing(nil), CORSOrigins: []string{origin}})
		s := openAs(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set("Origin", origin)
			feed.ServeHTTP(w, r)
		}), "", "")
		exposed := strings.Join(s.header.Values("Access-Control-Expose-Headers"), ", ")
		for _, name := range []string{api.KeepAliveHeader, api.StreamHeader, api.IdentityHeader} {
			if !strings.Contains(exposed, name) {
				t.Errorf("%s is not among %s", name, exposed)
			}
		}
	})
}

// The writers do not wait for the streams, so writes fall between any two steps of a stream.
func TestRecordIsInExactlyOneViewDuringConcurrentWrites(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const records, states = 8, 32
		node, views := c.Node("a"), map[string]tree.Query{}
		for state := range states {
			views[fmt.Sprint(state)] = queryOf(t, fmt.Sprintf("tasks[state = %d]", state))
		}
		for i := range records {
			mustApply(t, node, cluster.Put(tree.Path{"tasks", fmt.Sprint(i), "state"}, 0))
		}
		feed := web.Feed(node, web.FeedConfig{Views: viewing(views)})
		streams := []*openStream{openAs(t, feed, "", ""), openAs(t, feed, "", ""), openAs(t, feed, "", "delta=false")}
		var writers sync.WaitGroup
		for i := range records {
			writers.Go(func() {
				for n := range 200 {
					_, err := node.Put(t.Context(), tree.Path{"tasks", fmt.Sprint(i), "state"}, (n*7+i)%states)
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
		synctest.Wait()
		// The writers' last changes may cancel each other out, and then cause no event.
		mustApply(t, node, cluster.Put(tree.Path{"tasks", "0", "last"}, true))
		for _, s := range streams {
			copies := copiesOf(t, s.text())
			for _, c := range copies {
				n := strings.Count(fmt.Sprint(c.views), "state:")
				if n != records {
					t.Fatalf("revision %d has %d records: %v", c.revision, n, c.views)
				}
			}
			got, want := copies[len(copies)-1].revision, node.Tree().Revision()
			if got != want {
				t.Errorf("the stream ends at revision %d, want %d", got, want)
			}
		}
	})
}
