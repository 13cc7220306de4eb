package web_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type searchedTicket struct {
	Team   int       `json:"team,omitempty"`
	Opened time.Time `json:"opened,omitzero"`
	Title  string    `json:"title"`
}

type searchedRow struct {
	Key, Cursor string
	Value       searchedTicket
}

func clientOfService(t *testing.T, service http.Handler, addresses ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addresses: addresses, Transport: fakehttp.Handler(service.ServeHTTP)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// There are enough teams for the node to route their watches. Team 0 is not stored.
func TestFeedsOfSearchesFollowFind(t *testing.T) {
	const teams = 24
	for seed := range uint64(tier.Pick(2, 40)) {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node, r := c.Node("a"), rand.New(rand.NewPCG(seed, 3))
			tickets := cluster.NewMap[searchedTicket](node, tree.Path{"tickets"})
			write := func(n int) {
				var ops []cluster.Op
				for range n {
					path := tickets.Path().Child(fmt.Sprint("t", r.IntN(200)))
					opened := time.Unix(r.Int64N(6)*3600, 0).In(time.FixedZone("", 3600*r.IntN(5)))
					ticket := searchedTicket{r.IntN(teams), []time.Time{{}, opened, opened}[r.IntN(3)], fmt.Sprint(r.Int())}
					ops = append(ops, cluster.Put(path, ticket), cluster.Put(path.Child("internal"), "hidden"))
				}
				mustApply(t, node, ops...)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			follow := func(query tree.Query, err error) chan json.RawMessage {
				feed := clientOfService(t, web.Feed(node, web.FeedConfig{Select: selecting("anna", query, err)}), "a")
				results := make(chan json.RawMessage, 1000)
				go func() {
					for event := range feed.WatchFeed(ctx, "/live") {
						results <- event.Result
					}
				}()
				return results
			}
			type view struct {
				search      cluster.Search
				rows, count chan json.RawMessage
				gotRows     []searchedRow
				gotCount    int
			}
			if seed%2 == 1 { // otherwise the map is missing at first
				write(200)
			}
			var views []*view
			for team := range teams {
				where := tree.Field("team").In([]int{team})
				v := &view{search: cluster.Search{Where: where, OrderBy: []string{"", "opened"}[r.IntN(2)], Descending: r.IntN(2) == 0, Limit: 2}}
				first, err := tickets.Find(v.search)
				if err != nil {
					t.Fatal(err)
				}
				v.search.After = []string{"", first.Next}[r.IntN(2)]
				v.rows, v.count = follow(tickets.SearchQuery(v.search)), follow(tickets.CountQuery(where))
				views = append(views, v)
			}
			receive := func(results chan json.RawMessage, into any) {
				for len(results) > 0 {
					result := <-results
					err := json.Unmarshal(result, into)
					if err != nil || strings.Contains(string(result), "hidden") {
						t.Fatalf("seed %d: got %s, error %v", seed, result, err)
					}
				}
			}
			continueAlike := func(search cluster.Search, a, b string) bool {
				search.After = a
				afterA, errA := tickets.Find(search)
				search.After = b
				afterB, errB := tickets.Find(search)
				return errA == nil && errB == nil && slices.EqualFunc(afterA.Entries, afterB.Entries, func(x, y cluster.Entry[searchedTicket]) bool { return x.Key == y.Key })
			}
			for range 10 {
				write(1 + r.IntN(40))
				time.Sleep(time.Second)
				synctest.Wait()
				for _, v := range views {
					receive(v.rows, &v.gotRows)
					receive(v.count, &v.gotCount)
					page, err := tickets.Find(v.search)
					all, allErr := tickets.Find(cluster.Search{Where: v.search.Where})
					same := slices.EqualFunc(v.gotRows, page.Entries, func(row searchedRow, entry cluster.Entry[searchedTicket]) bool {
						return row.Key == entry.Key && row.Value.Title == entry.Value.Title
					})
					if err != nil || allErr != nil || !same || v.gotCount != len(all.Entries) || page.Next != "" && !continueAlike(v.search, page.Next, v.gotRows[1].Cursor) {
						t.Fatalf("seed %d, %+v: got %+v of %d, want %+v of %d; errors %v, %v", seed, v.search, v.gotRows, v.gotCount, page, len(all.Entries), err, allErr)
					}
				}
			}
		})
	}
}

func TestSearchQueryIsRefusedOutsideItsProcess(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		query, err := cluster.NewMap[feedRoom](node, tree.Path{"rooms"}).CountQuery(tree.Condition{})
		if err != nil {
			t.Fatal(err)
		}
		api := clientOfService(t, web.Handler(node, web.Config{Authorize: policy.Everyone}), "a")
		_, condition := node.Apply(t.Context(), cluster.Put(tree.Path{"x"}, 1).If(cluster.Matches(query, 2)))
		_, transaction := node.Transact(t.Context(), func(tx *cluster.Tx) error {
			tx.Query(query)
			return nil
		})
		_, request := api.Query(t.Context(), query)
		_, watch := firstOfStream(api.WatchQuery(t.Context(), query))
		for name, err := range map[string]error{"condition": condition, "transaction": transaction, "request": request, "watch": watch} {
			if !errors.Is(err, tree.ErrInvalid) && !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "only in the process") {
				t.Errorf("%s: got %v", name, err)
			}
		}
		mustApply(t, node, cluster.Put(tree.Path{"x"}, 1))
	})
}

func firstOfStream[E any](events iter.Seq2[E, error]) (first E, err error) {
	for first, err = range events {
		break
	}
	return first, err
}

func TestWatchFeedRefusesATargetThatIsNoPath(t *testing.T) {
	c := clientOfService(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("sent %s", r.URL) }), "a")
	for _, target := range []string{"", "live", "http://b/live", "//b/live", "/live#part", "/live?ticket=secret%zz", "/%zz"} {
		_, err := firstOfStream(c.WatchFeed(t.Context(), target))
		if !errors.Is(err, client.ErrInvalid) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v", target, err)
		}
	}
}

func TestFeedOfASearchRevealsOnlyItsPage(t *testing.T) {
	for _, form := range []string{"", "delta=true", "changes=true", "only-changes=true", "only-children=true"} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node("a")
			tickets := cluster.NewMap[searchedTicket](node, tree.Path{"tickets"})
			put := func(key string, team int, title string) {
				path := tickets.Path().Child(key)
				mustApply(t, node, cluster.Put(path, searchedTicket{Team: team, Title: title}), cluster.Put(path.Child("internal"), "hidden"))
			}
			put("first", 1, "b")
			put("beyond", 1, "x beyond")
			query, err := tickets.SearchQuery(cluster.Search{Where: tree.Field("team").Equals(1), OrderBy: "title", Limit: 1})
			s := openAs(t, web.Feed(node, web.FeedConfig{Select: selecting("anna", query, err)}), "", form)
			put("foreign", 2, "a foreign")
			put("beyond", 1, "y beyond")
			put("second", 1, "a newer")
			s.expect(t, http.StatusOK, "a newer", "hidden", "beyond", "foreign", `"revision":4`)
			s.expect(t, http.StatusOK, `"key":"first"`)
			s.close()
		})
	}
}

func TestClientPagesThroughAFeedWithViews(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		tickets := cluster.NewMap[searchedTicket](node, tree.Path{"tickets"})
		put := func(key string) {
			mustApply(t, node, cluster.Put(tickets.Path().Child(key), searchedTicket{Team: 1, Title: key}))
		}
		put("k1")
		put("k2")
		put("k3")
		service := http.NewServeMux()
		service.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the client has asked for %s", r.URL) })
		service.Handle("GET /app/live", web.Feed(node, web.FeedConfig{Views: func(r *http.Request) (string, map[string]tree.Query, error) {
			if r.URL.Query().Get("ticket") != "a&b" {
				return "", nil, web.ErrUnauthenticated
			}
			page, pageErr := tickets.SearchQuery(cluster.Search{OrderBy: "title", Limit: 2, After: r.URL.Query().Get("after")})
			total, totalErr := tickets.CountQuery(tree.Field("team").Equals(1))
			return "anna", map[string]tree.Query{"page": page, "total": total}, errors.Join(pageErr, totalErr)
		}}))
		feed := clientOfService(t, service, "a", "b")
		var views struct {
			Page  []searchedRow
			Total int
		}
		var got []string
		for range 2 {
			after := ""
			if views.Page != nil {
				after = views.Page[1].Cursor
			}
			for event, err := range feed.WatchFeed(t.Context(), "/app/live?ticket=a%26b", client.Param("after", after), client.AtRevision(3)) {
				err = errors.Join(err, json.Unmarshal(event.Result, &views))
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, fmt.Sprint(views.Page[0].Key, " ", len(views.Page), " of ", views.Total))
				if len(got) != 2 {
					break
				}
				put("k4")
			}
		}
		if want := []string{"k1 2 of 3", "k3 1 of 3", "k3 2 of 4"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		for target, want := range map[string]error{"/app/live": client.ErrUnauthenticated, "/app/live?ticket=a%26b&after=x": client.ErrInvalid} {
			_, err := firstOfStream(feed.WatchFeed(t.Context(), target))
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", target, err, want)
			}
		}
	})
}

// A feed would answer WatchQuery with another query's result, and Watch with patches that the client does not apply.
func TestClientRefusesAFeedThatCannotServeItsCall(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		room := selecting("anna", queryOf(t, "rooms.anna"), nil)
		ofSelect := clientOfService(t, web.Feed(node, web.FeedConfig{Select: room}), "a")
		ofViews := clientOfService(t, web.Feed(node, web.FeedConfig{Views: asView(room)}), "a")
		ctx, other := t.Context(), queryOf(t, "sessions")
		for name, test := range map[string]struct {
			events  iter.Seq2[api.Event, error]
			refused bool
		}{
			"Watch of Select":      {ofSelect.Watch(ctx, nil), false},
			"WatchFeed of Select":  {ofSelect.WatchFeed(ctx, "/live?query=x"), false},
			"WatchQuery of Select": {ofSelect.WatchQuery(ctx, other), true},
			"Watch of Views":       {ofViews.Watch(ctx, nil), true},
			"WatchFeed of Views":   {ofViews.WatchFeed(ctx, "/v1/watch"), false},
			"WatchQuery of Views":  {ofViews.WatchQuery(ctx, other), true},
		} {
			event, err := firstOfStream(test.events)
			refused := errors.Is(err, client.ErrInvalid) && strings.Contains(err.Error(), "WatchFeed")
			if refused != test.refused || !refused && !strings.Contains(string(event.Result), "of anna") {
				t.Errorf("%s: got %s and %v", name, event.Result, err)
			}
		}
	})
}
