package typed

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// pagedApps is what a Map and a Group have in common.
type pagedApps interface {
	cluster.Collection[groupApp]
	WatchWhere(context.Context, tree.Condition, ...cluster.WatchOption) iter.Seq2[cluster.MapEvent[groupApp], error]
}

var flatAppsPath = tree.Path{"tenants", "a", "apps"}

func putApp(key, image string) cluster.Op {
	return cluster.Put(flatAppsPath.Child(key), groupApp{Image: image})
}

func deleteApp(key string) cluster.Op { return cluster.Delete(flatAppsPath.Child(key)) }

func mustFind(t *testing.T, find func(cluster.Search) (cluster.Page[groupApp], error), search cluster.Search) cluster.Page[groupApp] {
	t.Helper()
	page, err := find(search)
	if err != nil {
		t.Fatal(err)
	}
	return page
}

// followUntilSynced applies the first events of a watch to rows, and returns their number.
func followUntilSynced(t *testing.T, rows map[string]groupApp, watch iter.Seq2[cluster.MapEvent[groupApp], error]) (events int) {
	t.Helper()
	for event, err := range watch {
		if err != nil || event.Whole {
			t.Fatalf("the watch yields %+v, %v", event, err)
		}
		applyChanges(t, rows, event)
		if events++; event.Synced {
			break
		}
	}
	return events
}

func applyChanges(t *testing.T, rows map[string]groupApp, event cluster.MapEvent[groupApp]) {
	t.Helper()
	for _, change := range event.Changes {
		if change.Was == change.Is && change.Old == change.New {
			t.Errorf("%+v is no change", change)
		}
		if delete(rows, change.Key); change.Is {
			rows[change.Key] = change.New
		}
	}
}

func addRows(rows map[string]groupApp, page cluster.Page[groupApp]) map[string]groupApp {
	for _, entry := range page.Entries {
		rows[entry.Key] = entry.Value
	}
	return rows
}

func TestWatchFromTheLastPageCorrectsTheList(t *testing.T) {
	// The list has the pages a, c and e. writes[i] follows the page i.
	for name, c := range map[string]struct {
		writes [3][]cluster.Op
		events int
	}{
		"a listed row is deleted":          {[3][]cluster.Op{{deleteApp("a")}}, 1},
		"a row is added to an early page":  {[3][]cluster.Op{1: {putApp("b", "1")}}, 1},
		"undone before the next page":      {[3][]cluster.Op{{putApp("b", "1"), deleteApp("b")}}, 2},
		"an insertion is undone":           {[3][]cluster.Op{{putApp("b", "1")}, {deleteApp("b")}}, 2},
		"a deletion is undone":             {[3][]cluster.Op{{deleteApp("c")}, {putApp("c", "1")}}, 2},
		"a row leaves and enters again":    {[3][]cluster.Op{{putApp("c", "2")}, 2: {putApp("c", "1")}}, 2},
		"a row is added and then rejected": {[3][]cluster.Op{{putApp("b", "1")}, {putApp("b", "2")}}, 2},
		"a row changes back and forth": {
			[3][]cluster.Op{{putApp("c", "2")}, {putApp("c", "1"), putApp("c", "2"), putApp("c", "1"), putApp("c", "2"), putApp("c", "1")}}, 2,
		},
		"a rejected row changes back": {[3][]cluster.Op{{putApp("z", "3")}, {putApp("z", "2")}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
				node := v.Nodes[v.Leader()]
				for _, apps := range []pagedApps{cluster.NewMap[groupApp](node, flatAppsPath), newApps(t, node)} {
					v.MustApply("a", cluster.Delete(flatAppsPath), putApp("a", "1"), putApp("c", "1"), putApp("e", "1"), putApp("z", "2"))
					search, first := cluster.Search{Where: tree.Field("image").Equals("1"), Limit: 1}, node.Tree().Revision()
					rows := map[string]groupApp{}
					var page cluster.Page[groupApp]
					for i := 0; i == 0 || page.Next != "" || i < len(c.writes); i++ {
						if i == 0 || page.Next != "" {
							search.After = page.Next
							page = mustFind(t, apps.Find, search)
							addRows(rows, page)
						}
						if i < len(c.writes) {
							for _, write := range c.writes[i] {
								v.MustApply("a", write)
							}
						}
					}
					events := followUntilSynced(t, rows, apps.WatchWhere(t.Context(), search.Where, cluster.Since(page.Revision)))
					want := addRows(map[string]groupApp{}, mustFind(t, apps.Find, cluster.Search{Where: search.Where}))
					if !maps.Equal(rows, want) || page.Revision != first || events != c.events {
						t.Errorf("%T: %v after %d events since revision %d; want %v after %d since %d", apps, rows, events, page.Revision, want, c.events, first)
					}
				}
			})
		})
	}
}

func TestListAndWatchEqualTheStateUnderRandomWrites(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, random := v.Nodes[v.Leader()], rand.New(rand.NewPCG(1, 2))
		write := func() {
			for range random.IntN(4) {
				key := fmt.Sprint(random.IntN(6))
				switch n := random.IntN(20); {
				case n == 0:
					v.MustApply("a", cluster.Delete(flatAppsPath))
				case n < 6:
					v.MustApply("a", deleteApp(key))
				default:
					v.MustApply("a", cluster.Put(flatAppsPath.Child(key), groupApp{Image: fmt.Sprint(random.IntN(2)), Ready: random.IntN(3) == 0}))
				}
			}
		}
		for round := range 120 {
			apps := []pagedApps{cluster.NewMap[groupApp](node, flatAppsPath), newApps(t, node)}[round%2]
			where := []tree.Condition{{}, tree.Field("image").Equals("1"), tree.Field("image").Differs("1")}[round%3]
			search, rows := cluster.Search{Where: where, OrderBy: []string{"", "ready"}[random.IntN(2)], Limit: 1}, map[string]groupApp{}
			var page cluster.Page[groupApp]
			for more := true; more; more, search.After = page.Next != "", page.Next {
				page = mustFind(t, apps.Find, search)
				addRows(rows, page)
				write()
			}
			watch := apps.WatchWhere(t.Context(), where, cluster.Since(page.Revision))
			if round%3 == 0 {
				watch = apps.Watch(t.Context(), cluster.Since(page.Revision))
			}
			followUntilSynced(t, rows, watch)
			want := addRows(map[string]groupApp{}, mustFind(t, apps.Find, cluster.Search{Where: where}))
			if !maps.Equal(rows, want) {
				t.Fatalf("round %d: %v, want %v", round, rows, want)
			}
		}
	})
}

// firstCursor returns the cursor of the first row that a feed of the search would send.
func firstCursor(t *testing.T, node *cluster.Node, apps cluster.Map[groupApp], search cluster.Search) string {
	t.Helper()
	query, err := apps.SearchQuery(search)
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := node.Eval(query)
	for _, row := range rows.Elements() {
		cursor, _ := row.Get("cursor")
		return cursor.Str()
	}
	return ""
}

func TestCursorsAcrossAnUpgrade(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(9)
		v.MustApply("a", putApp("a", "1"), putApp("b", "1"), putApp("c", "1"), putApp("d", "1"))
		v.Upgrade("a")
		apps, first := cluster.NewMap[groupApp](v.Nodes["a"], flatAppsPath), cluster.Search{Limit: 1}
		old := mustFind(t, apps.Find, first).Next
		feeds := firstCursor(t, v.Nodes["a"], apps, first)
		if old != feeds {
			t.Errorf("at level 9 the cursor is %q; the other members can read only %q", old, feeds)
		}
		v.Upgrade("b")
		v.Upgrade("c")
		v.MustBeAt(10)

		node := v.Nodes["a"]
		earlier := node.Tree()
		v.MustApply("a", putApp("e", "1"))
		next := mustFind(t, apps.Find, first).Next
		v.MustApply("a", putApp("f", "1"))
		feeds = firstCursor(t, node, apps, first)
		if feeds != old {
			t.Errorf("a feed's cursor has changed from %q to %q", old, feeds)
		}
		a, b := firstCursor(t, node, apps, cluster.Search{Limit: 1, After: old}), firstCursor(t, node, apps, cluster.Search{Limit: 1, After: next})
		if a != b || a == old {
			t.Errorf("a feed continues with %q after an old cursor, and with %q after a new one", a, b)
		}
		fromEarlier := func(search cluster.Search) (cluster.Page[groupApp], error) { return apps.FindFrom(earlier, search) }
		inTransaction := func(search cluster.Search) (page cluster.Page[groupApp], err error) {
			abort := errors.New("abort")
			_, _ = node.Transact(t.Context(), func(tx *cluster.Tx) error {
				err = tx.Do(putApp("g", "1")) // the transaction's view has a revision that the cluster has not issued
				if err == nil {
					page, err = apps.FindIn(tx, search)
				}
				return abort
			})
			return page, err
		}
		for name, c := range map[string]struct {
			find   func(cluster.Search) (cluster.Page[groupApp], error)
			after  string
			lowest uint64
		}{
			"old cursor":                  {apps.Find, old, earlier.Revision() + 2},
			"new cursor":                  {apps.Find, next, earlier.Revision() + 1},
			"lagging node":                {fromEarlier, next, earlier.Revision()},
			"old cursor in a transaction": {inTransaction, old, earlier.Revision() + 2},
			"new cursor in a transaction": {inTransaction, next, earlier.Revision() + 1},
		} {
			second := mustFind(t, c.find, cluster.Search{Limit: 1, After: c.after})
			third := mustFind(t, apps.Find, cluster.Search{Limit: 1, After: second.Next})
			keys := slices.Sorted(maps.Keys(addRows(addRows(map[string]groupApp{}, second), third)))
			if !slices.Equal(keys, []string{"b", "c"}) || second.Revision != c.lowest || third.Revision != c.lowest {
				t.Errorf("%s: %v at the revisions %d and %d; want b and c at %d", name, keys, second.Revision, third.Revision, c.lowest)
			}
		}

		for i := range len(next) {
			changed := []byte(next)
			changed[i] ^= 1
			for _, damaged := range []string{string(changed), next[:i+1] + "A" + next[i+1:], next[:max(i, 1)]} {
				_, err := apps.Find(cluster.Search{After: damaged})
				if !errors.Is(err, cluster.ErrInvalid) {
					t.Errorf("the damaged cursor %q: %v", damaged, err)
				}
			}
		}
		_, err := apps.Find(cluster.Search{After: next, Descending: true})
		if !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("the cursor of another order: %v", err)
		}
	})
}

func TestWatchOnALaggingNodeCorrectsTheList(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.MustApply("a", putApp("a", "1"), putApp("c", "1"))
		v.Converged()
		v.Net.Isolate("c")
		apps := cluster.NewMap[groupApp](v.Nodes["a"], flatAppsPath)
		first := mustFind(t, apps.Find, cluster.Search{Limit: 1})
		v.MustApply("a", putApp("b", "1"))
		last := mustFind(t, apps.Find, cluster.Search{After: first.Next})
		v.MustApply("a", deleteApp("b"))
		want := addRows(map[string]groupApp{}, mustFind(t, apps.Find, cluster.Search{}))

		lagging, since := v.Nodes["c"], cluster.Since(last.Revision)
		appsThere, where := cluster.NewMap[groupApp](lagging, flatAppsPath), tree.Field("image").Equals("1")
		ctx := testcluster.Within(t, time.Minute)
		var watchers sync.WaitGroup
		for name, watch := range map[string]iter.Seq2[cluster.MapEvent[groupApp], error]{
			"Watch":      appsThere.Watch(ctx, since),
			"WatchWhere": appsThere.WatchWhere(ctx, where, since),
			"Progress":   appsThere.WatchWhere(ctx, where, since, cluster.Progress(time.Second)),
		} {
			watchers.Go(func() {
				rows := addRows(addRows(map[string]groupApp{}, first), last)
				for event := range watch {
					applyChanges(t, rows, event)
					if event.Synced {
						time.Sleep(30 * time.Second) // the node catches up meanwhile
					}
					if event.Synced && event.Revision != last.Revision || event.Whole {
						t.Errorf("%s has not started from the lagging state: %+v", name, event)
					}
				}
				if !maps.Equal(rows, want) {
					t.Errorf("%s: %v, want %v", name, rows, want)
				}
			})
		}
		time.Sleep(time.Second)
		v.Net.HealAll()
		watchers.Wait()
	})
}
