package derived

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestRoutedValuesEqualTheTreeAfterEachRandomStep(t *testing.T) {
	for seed := range uint64(tier.Pick(2, 32)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			run(t, seed, (*world).observeRouted, func(w *world) { w.shuffle(slices.Concat(steps, routedSteps)) })
		})
	}
}

func TestRoutedValuesEqualTheTreeAfterEachChangeOfTheRootsKind(t *testing.T) {
	tier.Long(t)
	run(t, 0, (*world).observeRouted, (*world).changeRootKinds)
}

// crowdSize is the number of filters on the same fields from which a node routes changes by those fields.
const crowdSize = 16

var routedShapes = []shape{
	{name: "count", query: countOfReds, keyed: countOfReds},
	mapShape("equality", `team = "red" keyed`, "$value"),
	mapShape("page", `team = "blue" and age > 0 order -age limit 2`, "{age, team}"),
	mapShape("set", `age in [0, 10, 33] keyed`, "{age}"),
	mapShape("two fields", `team = "blue" and age in [20, 30, 40]`, "{v}"),
	mapShape("pattern", `a = 1 match *.apps keyed`, "$value"),
	mapShape("member", `members.anna = true keyed`, "{age, v}"),
	mapShape("member and equality", `team = "red" and members.bert = true`, "{v}"),
	mapShape("or", `team = "blue" or age = 10 keyed`, "{age, team, v}"),
	mapShape("or of members", `members.anna = true or members.bert = true order -age limit 2`, "{age, v}"),
}

// crowdClauses has a filter for each set of fields in routedShapes.
var crowdClauses = []string{
	`team = "%d"`, `age = %d`, `team = "red" and age = %d`, `a = %d match *.apps`,
	`members.m%d = true`, `team = "red" and members.m%d = true`, `team = "none" or age = %d`, `members.m%d = true or members.none = true`,
}

// typedFilters pair a condition with its meaning. A field that is not stored has its zero value.
var typedFilters = []struct {
	where   tree.Condition
	selects func(record) bool
}{
	{tree.Field("team").Equals("red"), func(r record) bool { return r.Team == "red" }},
	{tree.Field("team").Equals(""), func(r record) bool { return r.Team == "" }},
	{tree.Field("age").In(0, 20), func(r record) bool { return r.Age == 0 || r.Age == 20 }},
	{tree.Field("members.anna").Equals(true), func(r record) bool { return r.Members["anna"] }},
	{tree.Or(tree.Field("team").Equals("blue"), tree.Field("age").Equals(0)), func(r record) bool { return r.Team == "blue" || r.Age == 0 }},
}

var routedSteps = []func(*world){
	func(w *world) {
		w.write(put(w.random.IntN(3) > 0, w.someKey(), "members", pick(w, []string{"anna", "bert"})))
	},
	func(w *world) {
		w.fill()
		for _, e := range moves("a") {
			w.write(e)
		}
	},
	func(w *world) { // The observers' nodes get the moves in one batch, or in a snapshot.
		w.fill()
		w.cluster.Partition(w.hosts...)
		for _, e := range moves(w.someKey()) {
			w.writeUnverified(e)
		}
		w.cluster.Advance(time.Second / 2)
		w.cluster.Heal()
		w.verify()
	},
	func(w *world) {
		w.write(put(record{Team: "red", Age: 10}, "a"), put(record{Team: "blue", Age: 20}, "b"))
		w.apply("start leases", cluster.Expire(root.Child("a", "team"), time.Second), cluster.Expire(root.Child("b"), time.Second))
		w.cluster.Advance(2 * time.Second)
		w.record("expire a field and a child")
		w.verify()
	},
}

// moves takes one child into and out of each filter.
func moves(key string) []edit {
	return []edit{
		put(record{Team: "red", Age: 10, Apps: map[string]int{"a": 1}}, key), put(7, key, "v"),
		put("blue", key, "team"), put(20, key, "age"), put(2, key, "apps", "a"), remove(key, "team"), put(50, key, "age"),
		remove(key, "age"), put("red", key, "team"), put(nil, key, "team"), remove(key), put(record{Team: "red", V: 101}, key),
		put(true, key, "members", "anna"), put(true, key, "members", "bert"), put(102, key, "v"), put(false, key, "members", "anna"),
		put(largeSet("anna"), key, "members"), put(true, key, "members", "bert"), remove(key, "members", "anna"), put(103, key, "v"),
		put(map[string]bool{"anna": true}, key, "members"), put(largeSet("bert"), key, "members"), remove(key, "members", "bert"),
	}
}

// largeSet returns a set with the given member, which is too large for a routing key for each of its members.
func largeSet(member string) map[string]bool {
	set := map[string]bool{member: true}
	for i := range 260 {
		set[fmt.Sprint("x", i)] = true
	}
	return set
}

// addCrowd makes node route routedShapes, with views that select nothing.
func addCrowd(t *testing.T, node *cluster.Node) {
	for _, clauses := range crowdClauses {
		for i := range crowdSize {
			idle := mapShape("idle", fmt.Sprintf(clauses, 1000+i), "$value")
			t.Cleanup(cluster.NewView(node, idle.query, idle.reduce).Close)
		}
	}
}

// observeRouted is like observe for observers with equality filters, on nodes that route them.
func (w *world) observeRouted(generation string) {
	w.log = append(w.log, "start the "+generation+" observers")
	var sites []site
	for _, id := range w.hosts {
		node := w.cluster.Node(id)
		addCrowd(w.t, node)
		sites = append(sites, site{w, generation + " on " + id, node, web.Handler(node, web.Config{Authorize: policy.Everyone})})
	}
	if len(w.observers) > 0 { // each observer runs on both nodes, and a late one starts a new route
		slices.Reverse(sites)
	}
	sites[0].filteredWatches("Map", cluster.NewMap[record](sites[0].node, root).WatchWhere, recordsOf)
	group := scenarios.Must(cluster.NewGroup[record](sites[1].node, "data.*"))
	sites[1].filteredWatches("Group", group.WatchWhere, func(*tree.Tree) map[string]record {
		records := map[string]record{}
		for entry, err := range group.All() {
			if err == nil {
				records[entry.Key] = entry.Value
			}
		}
		return records
	})
	for i, shape := range routedShapes {
		s := sites[i%len(sites)]
		s.views(shape)
		s.watches(shape)
		s.httpFeeds(shape)
	}
	w.verify() // before the reaction writes to the tree
	sites[0].reaction(recipes.Child(generation), routedShapes[1])
	w.verify()
}

type watchWhere func(context.Context, tree.Condition, ...cluster.WatchOption) entryEvents

// filteredWatches adds a crowd, and then open and resumed watches of typedFilters. all returns the unfiltered entries.
func (s site) filteredWatches(handle string, watch watchWhere, all func(*tree.Tree) map[string]record) {
	for i := range crowdSize {
		team, age := tree.Field("team").Equals(fmt.Sprint(i)), tree.Field("age").Equals(1000+i)
		for _, where := range []tree.Condition{team, age, tree.Or(team, age), tree.Field(fmt.Sprint("members.m", i)).Equals(true)} {
			s.entryWatch("idle watch", watch(s.watching, where), func(*tree.Tree) map[string]record { return map[string]record{} })
		}
	}
	synctest.Wait()
	for i, filter := range typedFilters {
		want := func(t *tree.Tree) map[string]record {
			records := all(t)
			maps.DeleteFunc(records, func(_ string, r record) bool { return !filter.selects(r) })
			return records
		}
		for mode, options := range modes {
			name := fmt.Sprintf("%s.WatchWhere of filter %d, %s", handle, i, mode)
			s.entryWatch(name, watch(s.watching, filter.where, options...), want)

			copied, resume, calls := map[string]record{}, options, 0
			s.add("resumed " + name).check = func(t *tree.Tree) error {
				if calls++; calls%(i+1) != 0 { // most stay away for several steps
					return nil
				}
				revision, err := catchUp(copied, watch(s.watching, filter.where, resume...))
				resume = append([]cluster.WatchOption{cluster.Since(revision)}, options...)
				return errors.Join(err, equal(copied, want(t)))
			}
		}
	}
}

// catchUp applies events up to the synced one, and returns its revision.
func catchUp(copied map[string]record, events entryEvents) (uint64, error) {
	for event, err := range events {
		if errors.Is(err, cluster.ErrWrongKind) {
			continue
		}
		if err = errors.Join(err, applyEntries(copied, event)); err != nil || event.Synced {
			return event.Revision, err
		}
	}
	return 0, errors.New("the watch ended")
}
