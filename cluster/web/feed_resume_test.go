package web_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

const keeping = api.ResumeParameter + "=true&"

// agingFeed returns a feed whose streams end within 10 s.
func agingFeed(node *cluster.Node, cfg web.FeedConfig) http.Handler {
	cfg.MaxStreamAge = 10 * time.Second
	return web.Feed(node, cfg)
}

func TestIdleFeedResumesOnAnyNodeWithoutItsResult(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			mustApply(t, c.Node("a"), cluster.Put(tree.Path{"sessions", "anna"}, "anna"))
			put := func(user, secret string) {
				mustApply(t, c.Node("a"), cluster.Put(tree.Path{"rooms", user}, feedRoom{map[string]bool{user: true}, secret}))
				c.Converged()
			}
			put("anna", strings.Repeat("long ", 50))
			put("bob", "")
			var s *openStream
			since := ""
			for n, id := range append(slices.Clone(c.IDs()), c.AddMirror()) {
				node := c.Node(id)
				s = openAs(t, agingFeed(node, configure(roomsBySession(node))), "anna", keeping+"delta=true"+since)
				if n > 0 {
					s.expectLast(t, fmt.Sprintf(`{"revision":%d,"patch":[],"exists":true,"synced":true}`, node.Tree().Revision()))
				}
				// The hash follows the result through patches.
				mustApply(t, c.Node("a"), cluster.Put(tree.Path{"rooms", "anna", "members", id}, true))
				c.Converged()
				s.expect(t, 200, `/anna/members/`+id+`","value":true}]`)
				since = "&since=" + s.idAtEnd(t)
				put("bob", id)
			}
		})
	})
}

func TestFeedSendsAResetUnlessTheIDProvesTheResult(t *testing.T) {
	secret := tree.Path{"rooms", "anna", "secret"}
	same := func(id string) string { return keeping + "since=" + id }
	part := func(n int, text string) func(string) string {
		return func(id string) string {
			revision, rest, _ := strings.Cut(id, "-")
			parts := append([]string{revision}, strings.Split(rest, "~")...)
			parts[n] = text
			return same(parts[0] + "-" + strings.Join(parts[1:], "~"))
		}
	}
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		for name, test := range map[string]struct {
			writes     []cluster.Op
			caller     string
			parameters func(id string) string
			status     int
			want       string
		}{
			"unchanged":          {nil, "anna", same, 200, "event: synced"},
			"changed and undone": {[]cluster.Op{cluster.Put(secret, "x"), cluster.Put(secret, "of anna")}, "anna", same, 200, "event: synced"},
			"changed":            {[]cluster.Op{cluster.Put(secret, "x")}, "anna", same, 200, `"reset":true`},
			"another caller":     {nil, "bob", same, 200, `"reset":true`},
			"signed out":         {[]cluster.Op{cluster.Delete(tree.Path{"sessions", "anna"})}, "anna", same, 401, "unauthenticated"},
			"result not kept":    {nil, "anna", func(id string) string { return "since=" + id }, 200, `"reset":true`},
			"rolled back":        {nil, "anna", part(0, "99"), 200, `"reset":true,"rolled_back":true`},
			"another cluster":    {nil, "anna", part(1, "0123456789abcdef"), 200, `"reset":true`},
			"no hash":            {nil, "anna", part(3, ""), 200, `"reset":true`},
			"malformed hash":     {nil, "anna", part(3, "~-~"), 200, `"reset":true`},
		} {
			t.Run(name, func(t *testing.T) {
				withRooms(t, func(t *testing.T, node *cluster.Node) {
					feed := agingFeed(node, configure(roomsBySession(node)))
					id := openAs(t, feed, "anna", keeping).idAtEnd(t)
					for _, write := range test.writes {
						mustApply(t, node, write)
					}
					s := openAs(t, feed, test.caller, "delta=false&"+test.parameters(id))
					s.expect(t, test.status, test.want)
					if strings.Contains(s.text(), `"result"`) != strings.Contains(test.want, "reset") {
						t.Errorf("got %s", s.text())
					}
				})
			})
		}
	})
}

// The hash must not show who the caller is, what its query is, or whether a collection has records of others.
func TestFeedHashDependsOnlyOnTheResult(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			for _, texts := range [][]string{
				{`rooms[secret = 1] $value`, `absent[secret = 2] $key`},
				{`{rooms[secret = 1] $value}`, `absent {rooms[secret = 2] $key}`, `sessions {rooms[secret = 3] $key}`},
			} {
				var ids []string
				for _, text := range texts {
					feed := agingFeed(node, configure(selecting(text, queryOf(t, text), nil)))
					id := openAs(t, feed, "", keeping).idAtEnd(t)
					ids = append(ids, id[strings.LastIndex(id, "~"):])
					openAs(t, feed, "", keeping+"since="+id).expect(t, 200, `"synced":true`, "reset")
				}
				if len(slices.Compact(slices.Clone(ids))) != 1 {
					t.Errorf("%q have the hashes %q", texts, ids)
				}
			}
		})
	})
}

// A client of v0.11.0 may discard its result at any time, and a node of that release refuses an ID with a hash.
func TestFeedIssuesNoHashToTheLastRelease(t *testing.T) {
	cfg := web.FeedConfig{Select: selecting("anna", tree.Subtree(tree.Path{"rooms"}), nil)}
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		s := openAs(t, agingFeed(node, cfg), "", "delta=true")
		s.idAtEnd(t)
		s.expect(t, 200, "\"reset\":true}\n\nretry: 100\n\n")
	})
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(9)
		id := openAs(t, agingFeed(v.Node("a"), cfg), "", keeping).idAtEnd(t)
		if strings.Contains(id, "~") {
			t.Errorf("the ID is %s", id)
		}
	})
}

// The age passes while the stream pauses after the progress event that its client has asked for.
func TestPacedFeedAgesAfterAProgressEvent(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			feed := agingFeed(node, configure(roomsBySession(node)))
			s := openAs(t, feed, "anna", keeping+"pace=6s&progress=1s")
			openAs(t, feed, "", "revision=1&"+api.StreamParameter+"="+s.header.Get(api.StreamHeader))
			openAs(t, feed, "anna", keeping+"since="+s.idAtEnd(t)).expect(t, 200, `"synced":true`, "reset")
		})
	})
}

func TestGoClientGetsAnIdleFeedsResultOnce(t *testing.T) {
	forBothFunctions(t, func(t *testing.T, configure func(selectFunc) web.FeedConfig) {
		withRooms(t, func(t *testing.T, node *cluster.Node) {
			feed, requests := agingFeed(node, configure(roomsBySession(node))), 0
			var received feedStream
			nodes, err := client.New(client.Config{Addresses: []string{"a"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				r.Header.Set("Authorization", "Bearer anna")
				requests++
				if requests == 4 { // between two streams
					mustApply(t, node, cluster.Put(tree.Path{"rooms", "anna", "secret"}, "new"))
				}
				response, err := fakehttp.Handler(feed.ServeHTTP).RoundTrip(r)
				if err != nil { // a stream can begin at the instant at which the watch ends
					return nil, err
				}
				response.Body = struct {
					io.Reader
					io.Closer
				}{io.TeeReader(response.Body, &received), response.Body}
				return response, nil
			})})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var results []string
			for event, err := range nodes.WatchFeed(ctx, "/live") {
				if err == nil {
					results = append(results, string(event.Result))
				}
			}
			if strings.Count(received.bytes.String(), `"result"`) != 2 {
				t.Errorf("the streams are:\n%s", &received.bytes)
			}
			if len(results) != 2 || !strings.Contains(results[0], "of anna") || !strings.Contains(results[1], "new") || requests < 6 {
				t.Errorf("%d requests give %q", requests, results)
			}
		})
	})
}
