package typed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// retagged is a record whose tags have changed the case of its keys.
type retagged struct {
	Blocked bool            `json:"blocked,omitempty"`
	UserID  int             `json:"userID"`
	Members map[string]bool `json:"members"`
	Status  struct {
		Ready bool `json:"ready"`
		Tries *int `json:"tries"`
	} `json:"status"`
}

// randomRetagged returns a stored record. If respelled is set, each field can have any number of spellings.
func randomRetagged(r *rand.Rand, respelled bool) map[string]any {
	add := func(to map[string]any, value func() any, keys ...string) map[string]any {
		for i, key := range keys {
			if (i == 0 || respelled) && r.IntN(3) > 0 {
				to[key] = []any{nil, value(), value(), value()}[r.IntN(4)]
			}
		}
		return to
	}
	flag, number := func() any { return r.IntN(2) == 0 }, func() any { return r.IntN(3) }
	record := add(map[string]any{}, flag, "blocked", "Blocked")
	add(record, number, "userID", "userId", "USERID")
	add(record, func() any { return add(map[string]any{}, flag, "anna", "Anna") }, "members", "Members")
	return add(record, func() any { return add(add(map[string]any{}, flag, "ready", "Ready"), number, "tries", "Tries") }, "status", "Status")
}

var retaggedFilters = []struct {
	where tree.Condition
	holds func(retagged) bool
}{
	{tree.Field("blocked").Equals(false), func(r retagged) bool { return !r.Blocked }},
	{tree.Field("blocked").Equals(true), func(r retagged) bool { return r.Blocked }},
	{tree.Field("userID").Equals(2), func(r retagged) bool { return r.UserID == 2 }},
	{tree.Field("userID").Below(1), func(r retagged) bool { return r.UserID < 1 }},
	{tree.Field("members.anna").Equals(true), func(r retagged) bool { return r.Members["anna"] }},
	{tree.Field("status.ready").Equals(true), func(r retagged) bool { return r.Status.Ready }},
	{tree.Field("status.tries").Equals(nil), func(r retagged) bool { return r.Status.Tries == nil }},
	{tree.Or(tree.Field("userID").Equals(1), tree.Field("blocked").Equals(true)), func(r retagged) bool { return r.UserID == 1 || r.Blocked }},
}

// follow keeps a set of keys up to date from a watch.
func follow[E any](watch iter.Seq2[E, error], update func(E, map[string]bool)) map[string]bool {
	keys := map[string]bool{}
	go func() {
		for event, err := range watch {
			if err == nil {
				update(event, keys)
			}
		}
	}()
	return keys
}

func TestSearchesAgreeWithGetOnKeysInAnotherCase(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		node, r := v.Node(v.Leader()), rand.New(rand.NewPCG(1, 2))
		records := cluster.NewMap[retagged](node, tree.Path{"records"})
		for _, fields := range [][]string{{"blocked", "userID"}, {"userID"}, {"status.ready"}} {
			scenarios.Must(records.AddIndex(fields...))
		}
		var filtered, queried []map[string]bool
		for _, f := range retaggedFilters {
			filtered = append(filtered, follow(records.WatchWhere(ctx, f.where), func(e cluster.MapEvent[retagged], keys map[string]bool) {
				for _, c := range e.Changes {
					keys[c.Key] = c.Is
				}
				maps.DeleteFunc(keys, func(_ string, is bool) bool { return !is })
			}))
			// The untyped twin of a query must not share its result.
			query := scenarios.Must(scenarios.Must(records.Query(f.where)).Select(tree.Each(tree.Fields("userID")).Keyed()))
			follow(node.Watch(ctx, tree.Internals.Untyped(query)), func(cluster.Event, map[string]bool) {})
			synctest.Wait()
			queried = append(queried, follow(node.Watch(ctx, query), func(e cluster.Event, keys map[string]bool) {
				clear(keys)
				for key := range e.Value.Members() {
					keys[key] = true
				}
			}))
		}
		for step := range 300 { // the indexes serve the searches during the first 100 steps
			scenarios.Must(node.Put(ctx, records.Path().Child(fmt.Sprint("k", r.IntN(40))), randomRetagged(r, step >= 100 && r.IntN(2) == 0)))
			synctest.Wait()
			all := scenarios.Must(records.Find(cluster.Search{})).Entries
			for i, f := range retaggedFilters {
				matches := slices.DeleteFunc(slices.Clone(all), func(e cluster.Entry[retagged]) bool { return !f.holds(e.Value) })
				want := keysOfRetagged(matches)
				evaluated, _ := node.Eval(scenarios.Must(records.Query(f.where)))
				selected, _ := node.Eval(scenarios.Must(scenarios.Must(records.Query(tree.Condition{})).Select(tree.Each(tree.Whole()).Keyed().Where(retaggedFilters[1].where))))
				results := map[string][]string{
					"Find":       keysOfRetagged(scenarios.Must(records.Find(cluster.Search{Where: f.where})).Entries),
					"Query":      slices.Sorted(maps.Keys(maps.Collect(evaluated.Members()))),
					"WatchWhere": slices.Sorted(maps.Keys(filtered[i])),
					"Watch":      slices.Sorted(maps.Keys(queried[i])),
				}
				if i == 1 {
					results["Select"] = slices.Sorted(maps.Keys(maps.Collect(selected.Members())))
				}
				for call, got := range results {
					if !slices.Equal(got, want) {
						t.Fatalf("step %d, filter %d: %s has %v, want %v", step, i, call, got, want)
					}
				}
				slices.SortStableFunc(matches, func(a, b cluster.Entry[retagged]) int { return a.Value.UserID - b.Value.UserID })
				sorted := keysOfRetagged(scenarios.Must(records.Find(cluster.Search{Where: f.where, OrderBy: "userID"})).Entries)
				if !slices.Equal(sorted, keysOfRetagged(matches)) {
					t.Fatalf("step %d, filter %d: the order is %v, want %v", step, i, sorted, keysOfRetagged(matches))
				}
			}
		}
	})
}

func keysOfRetagged(entries []cluster.Entry[retagged]) (keys []string) {
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys
}

func TestOrderOfANarrowedQueryReadsKeysInAnotherCase(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		node := v.Node(v.Leader())
		records := cluster.NewMap[retagged](node, tree.Path{"records"})
		scenarios.Must(records.AddIndex("userID"))
		scenarios.Must(node.Put(ctx, records.Path(), json.RawMessage(`{"a":{"userID":2},"b":{"userId":3},"c":{"userID":1}}`)))
		lowest := scenarios.Must(scenarios.Must(records.Query(tree.Condition{})).Select(tree.Each(tree.Whole()).Keyed().OrderBy("userID").Limit(1)))
		var watched tree.Value
		follow(node.Watch(ctx, lowest), func(e cluster.Event, _ map[string]bool) { watched = e.Value })
		for _, step := range []struct {
			id   int
			want string
		}{{3, `"userID":1`}, {0, `"userId":0`}, {4, `"userID":1`}} {
			scenarios.Must(node.Put(ctx, tree.Path{"records", "b", "userId"}, step.id))
			synctest.Wait()
			evaluated, _ := node.Eval(lowest)
			if !strings.Contains(evaluated.String(), step.want) || !watched.Equal(evaluated) {
				t.Errorf("Eval has %v and the watch %v, want %s", evaluated, watched, step.want)
			}
		}
	})
}

func TestTransactionValidatesKeysInAnotherCase(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node := t.Context(), v.Node(v.Leader())
		records, blocked := cluster.NewMap[retagged](node, tree.Path{"records"}), tree.Field("blocked").Equals(true)
		for call, count := range map[string]func(*cluster.Tx) int{
			"FindIn": func(tx *cluster.Tx) int {
				return len(scenarios.Must(records.FindIn(tx, cluster.Search{Where: blocked})).Entries)
			},
			"Query": func(tx *cluster.Tx) int {
				value, _ := tx.Query(scenarios.Must(records.Query(blocked)))
				return value.Len()
			},
		} {
			scenarios.Must(node.Put(ctx, records.Path(), json.RawMessage(`{"a":{"Blocked":true},"b":{"Blocked":false}}`)))
			var counts []int
			scenarios.Must(node.Transact(ctx, func(tx *cluster.Tx) error {
				counts = append(counts, count(tx))
				if len(counts) == 1 {
					scenarios.Must(node.Put(ctx, tree.Path{"records", "b", "Blocked"}, true))
				}
				return tx.Put(tree.Path{"count"}, counts[len(counts)-1])
			}))
			if !slices.Equal(counts, []int{1, 2}) {
				t.Errorf("%s counted %v, want [1 2]", call, counts)
			}
		}
	})
}

func TestMigrateStoresKeysInTheCaseOfTheType(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node := t.Context(), v.Node(v.Leader())
		records := cluster.NewMap[retagged](node, tree.Path{"records"})
		scenarios.Must(node.Put(ctx, records.Path(), json.RawMessage(`{"a":{"Blocked":true,"userId":2,"Status":{"Ready":true}}}`)))
		scenarios.Must(records.Migrate(ctx, func(r retagged) (retagged, error) { return r, nil }))
		for _, f := range retaggedFilters {
			if tree.Internals.Respelled(scenarios.Must(records.Query(f.where)), node.Tree()) {
				item, _ := node.Tree().Get(records.Path())
				t.Fatalf("Migrate has left %v", item.Value())
			}
		}
	})
}

func TestTransactionDetectsTheFirstKeyInAnotherCase(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node, root := t.Context(), v.Node(v.Leader()), tree.Path{"records"}
		records, blocked := cluster.NewMap[retagged](node, root), tree.Field("blocked").Equals(true)
		ofMap := scenarios.Must(records.Query(blocked))
		ofGroup := scenarios.Must(scenarios.Must(cluster.NewGroup[retagged](node, "records.*.users")).Query(blocked))
		highest := scenarios.Must(ofMap.Select(tree.Each(tree.Whole()).OrderByDescending("userID").Limit(1)))
		const inMap, inGroup = `{"a":{"blocked":true,"userID":1}}`, `{"t":{"users":{"a":{"blocked":true}}}}`
		for name, c := range map[string]struct {
			query           tree.Query
			stored, written string
			attempts        int
		}{
			"a new entry":          {ofMap, inMap, `{"b":{"Blocked":true}}`, 2},
			"a new map":            {ofMap, ``, `{"b":{"Blocked":true}}`, 2},
			"a field of the order": {highest, inMap, `{"b":{"blocked":true,"UserID":2}}`, 2},
			"an entry of a group":  {ofGroup, inGroup, `{"t":{"users":{"b":{"Blocked":true}}}}`, 2},
			"a parent in a group":  {ofGroup, inGroup, `{"u":{"users":{"b":{"Blocked":true}}}}`, 2},
			"no match":             {ofMap, inMap, `{"b":{"blocked":false,"UserID":2}}`, 1},
			"no match in a group":  {ofGroup, inGroup, `{"t":{"Blocked":true,"bots":{"b":{"Blocked":true}},"users":{"b":{"blocked":false}}}}`, 1},
		} {
			scenarios.Must(node.Delete(ctx, root))
			if c.stored != "" {
				scenarios.Must(node.Put(ctx, root, json.RawMessage(c.stored)))
			}
			attempts := 0
			scenarios.Must(node.Transact(ctx, func(tx *cluster.Tx) error {
				value, _ := tx.Query(c.query)
				attempts++
				if attempts == 1 {
					scenarios.Must(node.Set(ctx, root, json.RawMessage(c.written)))
				}
				return tx.Put(tree.Path{"seen"}, value)
			}))
			if attempts != c.attempts {
				t.Errorf("%s: %d attempts, want %d", name, attempts, c.attempts)
			}
		}
	})
}

func TestMatchesDoesNotOverlookAKeyInAnotherCase(t *testing.T) {
	const unblocked = `{"a":{"blocked":false}}`
	for name, c := range map[string]struct {
		// unseen is written while the node of the condition is behind.
		stored, unseen string
		want           error
	}{
		"a stored key":            {`{"b":{"Blocked":true}}`, ``, cluster.ErrInvalid},
		"a concurrent key":        {unblocked, `{"b":{"Blocked":true}}`, cluster.ErrInvalid},
		"a concurrent map":        {``, `{"b":{"Blocked":true}}`, cluster.ErrInvalid},
		"a map that was null":     {`null`, `{"b":{"Blocked":true}}`, cluster.ErrInvalid},
		"a concurrent match":      {unblocked, `{"b":{"blocked":true}}`, cluster.ErrConflict},
		"another field":           {unblocked, `{"b":{"UserID":1}}`, nil},
		"a new map without match": {``, unblocked, nil},
	} {
		for variant, v := range map[string]struct {
			otherwise []cluster.Op
			group     bool
		}{"plain": {}, "with Else": {otherwise: []cluster.Op{}}, "of a group": {[]cluster.Op{}, true}} {
			t.Run(name+", "+variant, func(t *testing.T) {
				clustertest.Run(t, 3, func(t *testing.T, nodes *clustertest.Cluster) {
					ctx, root, follower := t.Context(), tree.Path{"tenants", "acme", "records"}, nodes.Followers()[0]
					node := nodes.Node(follower)
					if c.stored != "" {
						scenarios.Must(node.Put(ctx, root, json.RawMessage(c.stored)))
					}
					if c.unseen != "" {
						nodes.Lag(follower, 100*time.Millisecond)
						scenarios.Must(nodes.Node(nodes.Leader()).Set(ctx, root, json.RawMessage(c.unseen)))
					}
					query := cluster.NewMap[retagged](node, root).Query
					if v.group {
						query = scenarios.Must(cluster.NewGroup[retagged](node, "tenants.*.records")).Query
					}
					blocked := scenarios.Must(query(tree.Field("blocked").Equals(true)))
					open := cluster.Put(tree.Path{"open"}, true).If(cluster.Matches(blocked, map[string]retagged{}))
					result, err := node.Decide(ctx, cluster.Transaction{Then: []cluster.Op{open}, Else: v.otherwise})
					if result.Else {
						err = cluster.ErrConflict
					}
					if !errors.Is(err, c.want) {
						t.Errorf("got %v, want %v", err, c.want)
					}
				})
			})
		}
	}
}

func TestMatchesDoesNotWaitForABusyEntry(t *testing.T) {
	type room struct {
		Owner   tree.Value      `json:"owner"`
		Members map[string]bool `json:"members"`
	}
	for name, where := range map[string]tree.Condition{
		"a link":                      tree.Field("owner.name").Equals("Bert"),
		"a map's key in another case": tree.Field("members.anna").Equals(true),
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, nodes *clustertest.Cluster) {
				ctx, follower := testcluster.Within(t, time.Second), nodes.Followers()[0]
				leader, node, busy := nodes.Node(nodes.Leader()), nodes.Node(follower), tree.Path{"rooms", "a"}
				scenarios.Must(node.Apply(ctx, cluster.Put(tree.Path{"users", "anna", "name"}, "Anna"),
					cluster.Put(busy.Child("owner"), tree.Path{"users", "anna"}), cluster.Put(busy.Child("members", "Anna"), true)))
				nodes.Lag(follower, 50*time.Millisecond)
				var writer sync.WaitGroup
				defer writer.Wait()
				writer.Go(func() {
					for ctx.Err() == nil {
						_, _ = leader.Apply(ctx, cluster.Add(busy.Child("visits"), 1))
						time.Sleep(10 * time.Millisecond)
					}
				})
				time.Sleep(100 * time.Millisecond)
				query := scenarios.Must(cluster.NewMap[room](node, busy[:1]).Query(where))
				_, err := node.Put(ctx, tree.Path{"open"}, true, cluster.Matches(query, map[string]room{}))
				if err != nil {
					t.Error(err)
				}
			})
		})
	}
}
