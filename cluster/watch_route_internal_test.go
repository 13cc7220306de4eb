package cluster

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// A double negation selects the same entries, but has no route. Each routed watch has such a twin as its oracle.
func TestRoutedWatchesYieldTheEventsOfUnroutedOnes(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(6, 400)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newRouteTrial(t, seed).run() })
		})
	}
}

func TestProgressOfARoutedTypedWatchHasItsOwnEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRouteTrial(t, 0)
		for i := range 40 {
			r.Set(tree.Path{"all", fmt.Sprint("a", i), "agent"}, int64(i))
		}
		var next func() (MapEvent[any], error, bool)
		for i := range 20 {
			where := tree.Field("agent").Equals(i)
			w := entryWatch{node: r.node, entries: tree.Internals.ChildrenOf(tree.Path{"all"}), isMap: true, where: &where}
			var stop func()
			next, stop = iter.Pull2(watchEntries[any](t.Context(), w, pullOptions(false, nil)))
			defer stop()
			_, _, _ = next()
		}
		e, err, _ := next()
		if err != nil || !e.Progress || e.value().Len() != 1 {
			t.Errorf("got %v, progress %v and %v, want a progress event with 1 entry", err, e.Progress, e.value())
		}
	})
}

// routeTrial applies random batches to a collection, while twins of watches start, lag and resume.
type routeTrial struct {
	*watchFixture
	*rand.Rand
	t *testing.T
	// nested puts the entries at all.*.apps.* instead of all.*.
	nested, links bool
	twins         []watchTwins
}

type watchTwins struct {
	name             string
	routed, unrouted pulledWatch
}

// pulledWatch yields the description of each event, and "" for a progress event at the current revision.
type pulledWatch struct {
	next func() (string, bool)
	stop func()
}

// drain returns the events up to the next progress event.
func (w pulledWatch) drain() (events []string) {
	for event, _ := w.next(); event != ""; event, _ = w.next() {
		events = append(events, event)
	}
	return events
}

func newRouteTrial(t *testing.T, seed uint64) *routeTrial {
	return &routeTrial{watchFixture: newWatchFixture(t), Rand: rand.New(rand.NewPCG(seed, 1)), t: t, nested: seed%2 == 1, links: seed%3 == 0}
}

func (r *routeTrial) run() {
	var crowd []pulledWatch
	defer func() {
		for _, twins := range r.twins {
			crowd = append(crowd, twins.routed, twins.unrouted)
		}
		for _, w := range crowd {
			w.stop()
		}
		if matched, holdsTree := r.registry.Retained(); matched > 0 || holdsTree {
			r.t.Errorf("%d queries and routers are left", matched)
		}
	}()
	// With a small crowd, routing begins while twins are open. A late crowd reads its departures from the history.
	size, start := []int{5, 8, 16, 16}[r.IntN(4)], r.IntN(2)*30
	for step := range start + 60 {
		for i := 0; step == start && i < size; i++ {
			crowd = append(crowd, r.untyped(fmt.Sprint("agent = ", 100+i), "]", false))
			crowd[len(crowd)-1].drain()
			crowd = append(crowd, r.typed(tree.Field("agent").Equals(100+i), false))
			crowd[len(crowd)-1].drain()
		}
		for i := 0; step == start+20 && size < 8 && i < 12; i++ {
			crowd = append(crowd, r.untyped(fmt.Sprint("agent = ", 200+i), "]", false))
			crowd[len(crowd)-1].drain()
		}
		if step >= start && (len(r.twins) < 4 || r.IntN(3) == 0) {
			r.addTwins()
		}
		commands := make([][]byte, 1+r.IntN(4))
		for i := range commands {
			commands[i] = r.Command(r.operations()...)
		}
		r.Entry(commands...)
		if r.IntN(3) == 0 {
			continue // the next pass has several batches
		}
		for _, twins := range r.twins {
			if r.IntN(2) == 0 {
				r.compare(twins)
			}
		}
	}
}

func (r *routeTrial) compare(twins watchTwins) {
	if got, want := twins.routed.drain(), twins.unrouted.drain(); !slices.Equal(got, want) {
		r.t.Fatalf("%s, up to revision %d:\n got %q\nwant %q", twins.name, r.Applied.Tree().Revision(), got, want)
	}
}

func (r *routeTrial) addTwins() {
	var options []WatchOption
	a, b, every, since := r.IntN(4), r.IntN(4), r.IntN(2) == 0, r.Uint64N(r.Applied.Tree().Revision()+1)
	if since = max(since, r.Uint64N(r.Applied.Tree().Revision()+1)); since%3 != 0 {
		options = append(options, Since(since))
	}
	var twins watchTwins
	if r.IntN(3) == 0 {
		agent := tree.Field("agent")
		where := []tree.Condition{agent.Equals(a), agent.In(a, b), agent.Missing(), tree.And(agent.Equals(a), tree.Field("n").Differs(1))}[r.IntN(4)]
		twins = watchTwins{fmt.Sprint(where), r.typed(where, every, options...), r.typed(tree.Not(tree.Not(where)), every, options...)}
	} else {
		where := []string{fmt.Sprint("agent = ", a), fmt.Sprintf("agent in [%d, %d.0]", a, b), "agent = null", fmt.Sprint("n > 0 and agent = ", a)}[r.IntN(4)]
		rest := []string{"]", "keyed] $value", "] $count", "order -n limit 2] {n}", "order -n offset 1] $key"}[r.IntN(5)]
		twins = watchTwins{where + " " + rest, r.untyped(where, rest, every, options...), r.untyped("not not ("+where+")", rest, every, options...)}
	}
	twins.name += fmt.Sprintf(", every change %v, resumed %v since %d", every, options != nil, since)
	r.twins = append(r.twins, twins)
	r.compare(twins)
}

func (r *routeTrial) untyped(where, rest string, every bool, options ...WatchOption) pulledWatch {
	if r.nested {
		where += " match *.apps.*"
	}
	query, err := tree.ParseQueryText("all[" + where + " " + rest)
	if err != nil {
		r.t.Fatal(err)
	}
	return pull(r.node, r.node.Watch(r.t.Context(), query, pullOptions(every, options)...), func(e Event) (Event, string) {
		text := fmt.Sprint(e.Exists, e.Value)
		if e.before != nil {
			was, existed := e.before.Value()
			text += fmt.Sprint(" from ", existed, was)
		}
		if every && !r.links { // a link makes the twin report more deletions, because its result is not incremental
			text += fmt.Sprint(e.Reasons, e.Expelled)
		}
		return e, text
	})
}

func (r *routeTrial) typed(where tree.Condition, every bool, options ...WatchOption) pulledWatch {
	w := entryWatch{node: r.node, entries: tree.Internals.ChildrenOf(tree.Path{"all"}), isMap: !r.nested, where: &where}
	if r.nested {
		w.entries, _ = tree.Internals.ParseGroup("all.*.apps")
	}
	return pull(r.node, watchEntries[any](r.t.Context(), w, pullOptions(every, options)), func(e MapEvent[any]) (Event, string) {
		text := fmt.Sprint(e.Whole, e.Changes, e.value())
		if every && !e.Synced {
			text += fmt.Sprint(e.Reasons, e.Expelled, e.Event.Changes())
		}
		return e.Event, text
	})
}

// withoutQuorum makes the linearizable read of a watch fail, so that it keeps looking for undone changes.
func withoutQuorum(o *watchOptions) {
	o.read = func(*Node, context.Context) (*tree.Tree, error) { return nil, ErrNoLeader }
}

func pullOptions(every bool, options []WatchOption) []WatchOption {
	options = append(slices.Clip(options), Progress(time.Millisecond), withoutQuorum)
	if every {
		return append(options, EveryChange())
	}
	return options
}

func pull[E any](node *Node, events iter.Seq2[E, error], describe func(E) (Event, string)) (w pulledWatch) {
	w.next, w.stop = iter.Pull(func(yield func(string) bool) {
		synced := false
		for event, err := range events {
			text := fmt.Sprint(err)
			if err == nil {
				e, content := describe(event)
				synced = synced || e.Synced
				if text = fmt.Sprint(e.Revision, e.Synced, e.Reset, " ", content); e.Progress {
					if text = ""; !synced || e.Revision < node.Tree().Revision() {
						continue
					}
				}
			}
			if !yield(text) {
				return
			}
		}
	})
	return w
}

func (r *routeTrial) entry() tree.Path {
	if r.nested {
		return tree.Path{"all", fmt.Sprint("t", r.IntN(3)), "apps", fmt.Sprint("a", r.IntN(4))}
	}
	return tree.Path{"all", fmt.Sprint("a", r.IntN(10))}
}

func (r *routeTrial) operations() []protocol.Operation {
	entry, owner, number := r.entry(), tree.Path{"owner"}, func() tree.Value { return tree.IntValue(r.Int64N(4)) }
	set := func(p tree.Path, v tree.Value) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpSet, Path: p, Value: v}
	}
	remove := func(p tree.Path) protocol.Operation { return protocol.Operation{Kind: protocol.OpDelete, Path: p} }
	record := func() tree.Value { return tree.ObjectValue(map[string]tree.Value{"agent": number(), "n": number()}) }
	field, parent := entry.Child([]string{"agent", "n"}[r.IntN(2)]), entry[:1+r.IntN(len(entry)-1)]
	switch n := r.IntN(100); {
	case n < 2:
		return []protocol.Operation{set(parent, []tree.Value{number(), tree.ArrayValue(record(), record())}[n])}
	case n < 3:
		return []protocol.Operation{remove(parent)}
	case n < 5:
		return []protocol.Operation{remove(parent), set(entry, record())}
	case n < 15:
		return []protocol.Operation{remove([]tree.Path{entry, field}[n%2])}
	case n < 27:
		kept := []tree.Path{entry, entry, field, entry[:2]}[n%4]
		return []protocol.Operation{set(owner, number()), remove(kept), set(entry, record()), {Kind: protocol.OpKeepWhile, Path: kept, Keeper: owner}}
	case n < 33:
		return []protocol.Operation{remove(owner)}
	case n < 36:
		return []protocol.Operation{set(field, tree.Value{})}
	case n < 40 && r.links:
		return []protocol.Operation{set([]tree.Path{field, entry}[n/39], tree.LinkValue([]tree.Path{owner, r.entry().Child("n"), r.entry()}[r.IntN(3)]))}
	case n < 70:
		return []protocol.Operation{set(field, number())}
	}
	return []protocol.Operation{set(entry, record()), set(r.entry(), record())}
}
