package reads

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// originalWatch is a watch test case from the original GState: the query's initial result, and its
// result after each write. "-" means that the watch does not fire.
type originalWatch struct {
	name   string
	state  string
	query  string
	first  string
	writes []originalWrite
}

type originalWrite struct {
	op   cluster.Op
	want string
}

func set(at, json string) cluster.Op {
	value, err := tree.ParseJSON([]byte(json))
	if err != nil {
		panic(err)
	}
	return cluster.Set(textPath(at), value)
}

func del(at string) cluster.Op { return cluster.Delete(textPath(at)) }

func textPath(text string) tree.Path {
	p, err := tree.ParsePath(text)
	if err != nil {
		panic(err)
	}
	return p
}

// originalWatches lists the original's watch cases by the semantic rule that they test. Intentional
// differences are marked. Two features have no equivalent: watching a function by its reads (S32),
// which a query or a View replaces, and a callback when a watch reaches an item (S41), because
// nothing is loaded lazily.
var originalWatches = []originalWatch{
	{"the first result comes at once", `{"a":1}`, `{"a":1}`, `{"a":1}`, nil},
	{"a single value", `{"a":{"b":1,"c":1}}`, `{"a":{"b":1}}`, `{"a":{"b":1}}`, []originalWrite{
		{set("a.c", `2`), "-"},
		{set("a.b", `2`), `{"a":{"b":2}}`},
		{set("a", `{"b":3,"d":4}`), `{"a":{"b":3}}`},
		{set("x", `1`), "-"},
		{del("a"), `{}`},
	}},
	{"the leaves of an item", `{"a":{"b":1,"n":{"x":1}}}`, `{"a":1}`, `{"a":{"b":1}}`, []originalWrite{
		{set("a.b", `2`), `{"a":{"b":2}}`},
		{set("a.n.x", `2`), "-"},
		{set("a.c", `3`), `{"a":{"b":2,"c":3}}`},
		{del("a.b"), `{"a":{"c":3}}`},
	}},
	{"keys", `{"items":{"a":1,"b":{"x":1}}}`, `{"items":{"_":"$key"}}`, `{"items":["a","b"]}`, []originalWrite{
		{set("items.a", `2`), "-"},
		{set("items.b.x", `2`), "-"},
		{set("items.b", `3`), "-"}, // an item becomes a leaf
		{set("items.c", `{}`), `{"items":["a","b","c"]}`},
		{del("items.a"), `{"items":["b","c"]}`},
	}},
	{"a map of leaves", `{"items":{"a":{"x":1,"n":{"y":1}},"b":{"x":2}}}`, `{"items":{"_":1}}`, `{"items":[{"x":1},{"x":2}]}`, []originalWrite{
		{set("items.a.x", `3`), `{"items":[{"x":3},{"x":2}]}`},
		{set("items.a.n.y", `3`), "-"},
		{set("items.a.z", `4`), `{"items":[{"x":3,"z":4},{"x":2}]}`},
		{del("items.b"), `{"items":[{"x":3,"z":4}]}`},
	}},
	{"a map of one field", `{"items":{"a":{"x":1,"y":1}}}`, `{"items":{"_":{"x":1}}}`, `{"items":[{"x":1}]}`, []originalWrite{
		{set("items.a.y", `2`), "-"},
		{set("items.a.x", `2`), `{"items":[{"x":2}]}`},
		{set("items.b", `{"x":3}`), `{"items":[{"x":2},{"x":3}]}`},
		{del("items.b.x"), `{"items":[{"x":2},{}]}`},
	}},
	{"one event for each set, however much it changes", `{"items":{}}`, `{"items":{"_":1}}`, `{"items":[]}`, []originalWrite{
		{set("items", `{"a":{"x":1},"b":{"x":2},"c":{"x":3}}`), `{"items":[{"x":1},{"x":2},{"x":3}]}`},
	}},
	{"what is not there yet", `{}`, `{"a":{"b":{"c":1}}}`, `{}`, []originalWrite{
		{set("a.x", `1`), `{"a":{}}`},
		{set("a.b.c", `1`), `{"a":{"b":{"c":1}}}`},
	}},
	{"a path", `{"a":{"b":{"c":1}}}`, `{"_":"$at","path":"a.b"}`, `{"c":1}`, []originalWrite{
		{set("a.x", `1`), "-"},
		{set("a.b.c", `2`), `{"c":2}`},
		{del("a"), "nothing"},
		{set("a.b", `5`), `5`},
	}},
	{"a circular state", `{"node":{"name":"one","self":{"_":"$ref","path":"node"}}}`,
		`{"node":{"self":{"self":{"name":1}}}}`, `{"node":{"self":{"self":{"name":"one"}}}}`, []originalWrite{
			{set("node.name", `"two"`), `{"node":{"self":{"self":{"name":"two"}}}}`},
			{set("node.other", `1`), "-"},
		}},
	{"keys through an alias", `{"items":{"a":{"x":1}},"view":{"first":{"_":"$ref","path":"items.a"}}}`,
		`{"view":{"_":"$key"}}`, `{"view":["first"]}`, []originalWrite{
			{set("items.a.x", `2`), "-"},
			{del("items.a"), `{"view":[]}`}, // a dangling link is skipped
			{set("items.a", `{"x":3}`), `{"view":["first"]}`},
		}},
	{"a root escape", `{"config":{"theme":"dark"},"a":{"b":1}}`, `{"a":{"b":1,"#":{"config":{"theme":1}}}}`,
		`{"a":{"#":{"config":{"theme":"dark"}},"b":1}}`, []originalWrite{
			{set("config.other", `1`), "-"},
			{set("config.theme", `"light"`), `{"a":{"#":{"config":{"theme":"light"}},"b":1}}`},
		}},

	{"unlike S36: an item that becomes a leaf is a change of the leaves", `{"a":{"b":1,"n":{"x":1}}}`, `{"a":1}`, `{"a":{"b":1}}`, []originalWrite{
		{set("a.n", `2`), `{"a":{"b":1,"n":2}}`},
	}},
	{"unlike S14 and S34: an equal array is no change", `{"a":[1,2]}`, `{"a":{"_":1}}`, `{"a":[1,2]}`, []originalWrite{
		{set("a", `[1,2]`), "-"},
		{set("a", `[1]`), `{"a":[1]}`},
	}},
	{"unlike S23: to delete what is not there is no change", `{"a":{"b":1}}`, `{"a":{"_":"$key"}}`, `{"a":["b"]}`, []originalWrite{
		{del("a.c"), "-"},
	}},
	{"unlike S33: what the query no longer reads does not fire", `{"a":{"_":"$ref","path":"x"},"x":{"v":1},"y":{"v":2}}`, `{"a":{"v":1}}`, `{"a":{"v":1}}`, []originalWrite{
		{cluster.Set(textPath("a"), tree.LinkValue(textPath("y"))), `{"a":{"v":2}}`},
		{set("x.v", `3`), "-"},
		{set("y.v", `4`), `{"a":{"v":4}}`},
	}},
}

func TestWatchCasesOfTheOriginal(t *testing.T) {
	for _, c := range originalWatches {
		t.Run(c.name, func(t *testing.T) {
			testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) { c.run(t, v.Nodes[v.Leader()]) })
		})
	}
}

func (c originalWatch) run(t *testing.T, node *cluster.Node) {
	apply := func(op cluster.Op) {
		t.Helper()
		if _, err := node.Apply(testcluster.Within(t, time.Minute), op); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
	apply(set("", c.state))
	latest := scenarios.WatchLoop(t.Context(), node, scenarios.ParseQuery(t, c.query))
	every := scenarios.WatchLoop(t.Context(), node, scenarios.ParseQuery(t, c.query), cluster.EveryChange())
	want := []string{c.first}
	for _, write := range c.writes {
		if apply(write.op); write.want != "-" {
			want = append(want, write.want)
		}
	}
	for _, w := range []*scenarios.Watcher{latest, every} {
		if got := w.Values(); !slices.Equal(got, want) {
			t.Errorf("it gave\n%q, want\n%q", got, want)
		}
	}
}

// S35 and S40: a batch, here a write of several operations, fires once with all its changes. Unlike
// in the original (S34), a batch with no net change does not fire.
func TestTransactionFiresOnceUnlikeS34(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		w := scenarios.WatchLoop(t.Context(), node, scenarios.ParseQuery(t, `{"a":1,"b":1}`), cluster.EveryChange())
		for _, ops := range [][]cluster.Op{
			{set("a", `1`), set("b", `1`)},
			{set("a", `2`), set("a", `1`)},
			{set("a", `3`), del("b")},
		} {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), ops...); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprint(w.Results()); got != `[0: {} 1: {"a":1,"b":1} 3: {"a":3}]` {
			t.Errorf("it gave %s", got)
		}
	})
}

// S32 and S38: leaving the loop stops a watch, even within a chain of watches in which each writes
// what the next one reads. Unlike in the original, notifications are never nested.
func TestChainOfWatches(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		link := func(from, to string) {
			go func() {
				for event, err := range node.Watch(t.Context(), tree.Subtree(tree.Path{from})) {
					if err != nil || event.Value.Int() == 3 {
						return
					}
					if _, err := node.Set(t.Context(), tree.Path{to}, event.Value); err != nil {
						return
					}
				}
			}()
		}
		last := scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"c"}))
		synctest.Wait() // lets the watch start before any write
		link("a", "b")
		link("b", "c")
		synctest.Wait()
		for n := 1; n <= 4; n++ {
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, n); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if got := fmt.Sprint(last.Values()); got != "[nothing null 1 2]" {
			t.Errorf("the last one gave %s", got)
		}
	})
}
