package fsm

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fill creates n children of parent with a value of 128 bytes and the given rules.
func (d *driver) fill(parent tree.Path, n int, rules ...protocol.Operation) {
	d.must(slices.Concat(series(n, func(i int) []protocol.Operation {
		return append([]protocol.Operation{write(protocol.OpPut, text(128), parent.Child(scatteredKey(i))...)}, rules...)
	})...)...)
}

func (d *driver) records() tree.Item {
	all, _ := d.State().Lives.Get(atRecords)
	return all
}

func TestRemovalDoesNotVisitUnrelatedLeases(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	d.fill(tree.Path{"sessions"}, 1000, day())
	for _, removal := range []protocol.Operation{deletion("session"), write(protocol.OpPut, tree.ObjectValue(nil), "session"), write(protocol.OpSet, word(0), "session")} {
		d.must(write(protocol.OpSet, numbered(2000), "session"), day("session", "7"))
		_, allocated := d.try(removal)
		if removed := unreverted(d.State()); allocated > 32<<10 || d.records().Len() != 1000 || len(removed) != 1 {
			t.Errorf("%v allocated %d bytes, left %d records and lists %v as temporary", removal.Kind, allocated, d.records().Len(), removed)
		}
	}
}

func TestCoordinationMemoryDoesNotVisitOtherLeases(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	d.fill(tree.Path{"sessions"}, 100, day())
	long := strings.Repeat("l", protocol.MaxPlainKey)
	for _, lock := range []tree.Path{{"lock"}, {long, "a"}, {long, "b"}} {
		d.fill(lock, 1, day(), protocol.Declare{Path: lock, Kind: "lock", Class: protocol.ClassLive}.Operation())
	}
	if visited := len(slices.Collect(d.State().recipeRecords)); visited != 3 || d.State().CoordinationMemory(1<<20) == 0 {
		t.Errorf("visited %d records, want the 3 of the locks", visited)
	}
}

func TestOverwrittenSequenceIsListedBesideLeases(t *testing.T) {
	d, ids := newDriver(t, protocol.KnownLevel), Declaration{Path: tree.Path{"ids"}, Kind: "ids", Class: protocol.ClassSequence}
	d.fill(tree.Path{"sessions"}, 1, day())
	d.must(write(protocol.OpAdd, tree.IntValue(5), "ids"), protocol.Declare{Declaration: ids}.Operation())
	d.must(write(protocol.OpPut, tree.IntValue(1), "ids"))
	if len(d.State().Changes[0].Effects().Recipes) != 1 {
		t.Errorf("the change lists %v, want the sequence", d.State().Changes[0].Effects().Recipes)
	}
}

func TestOnlyTicksContinueASweep(t *testing.T) {
	n, parent := tier.Pick(maxImmediateSweep+1, 30_000), tree.Path{"sessions"}
	d := newDriver(t, protocol.KnownLevel)
	d.fill(parent, n, day())
	d.must(deletion(parent...))
	if listed := len(unreverted(d.State())); listed != n {
		t.Fatalf("%d of %d items are listed as temporary", listed, n)
	}
	// The stale records must not make new items at their paths temporary.
	d.fill(parent, 100)
	d.fill(parent, 3, day())
	d.must(deletion(parent...))
	if listed := len(unreverted(d.State())); listed != 3 || d.records().Len() != n {
		t.Fatalf("%d items are listed as temporary, and %d records are left; want 3 and %d", listed, d.records().Len(), n)
	}
	d.send(protocol.EncodeTick(1))
	d.fill(parent, 100, day())
	d.must(deletion(parent...)) // a long sweep has already passed some of these
	d.fill(parent, 10, day())
	d.Machine = restored(t, persist(t, d.Machine))
	d.drain()
	if d.records().Len() != 10 || d.State().garbage() > 0 {
		t.Errorf("%d records are left, want 10", d.records().Len())
	}
}

// Long paths make a few removals exhaust the budgets of the lookups and of the cleanup.
func TestRemovalsBeyondTheBudgetLeaveNoRecords(t *testing.T) {
	tier.Slow(t)
	base := longPath("a", 0)
	for _, parents := range []int{1, 3} {
		d := newDriver(t, protocol.KnownLevel)
		d.fill(base, 1, day())
		emptied := map[string]tree.Value{}
		for i := range parents {
			emptied[strconv.Itoa(i)] = nulls(300)
			for n := range 300 {
				d.step(d.encode(protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, word(n), base.Child(strconv.Itoa(i), scatteredKey(n))...), day()}}))
			}
		}
		d.must(write(protocol.OpSet, tree.ObjectValue(emptied), base...))
		listed := len(unreverted(d.State()))
		d.drain()
		if listed != 300*parents || d.records().Len() != 1 {
			t.Errorf("%d parents: %d items are listed as temporary, and %d records are left", parents, listed, d.records().Len())
		}
	}
}

func TestRaiseConvertsLeases(t *testing.T) {
	d, n := newDriver(t, protocol.OrderedLevel-1), tier.Pick(100, 10_000)
	for _, parent := range []string{"running", "next", "new"} {
		d.send(protocol.EncodeTick(5))
		d.fill(tree.Path{parent}, n, write(protocol.OpExpire, tree.IntValue(1000)))
	}
	before := d.State().Memory()
	d.send(protocol.EncodeRaise(protocol.OrderedLevel))
	d.drain()
	if hasHashed(d.records()) || d.records().Len() != 3*n || d.State().Memory() > before/2 {
		t.Errorf("%d records and %d of %d bytes are left", d.records().Len(), d.State().Memory(), before)
	}
	d.send(protocol.EncodeTick(1001))
	d.drain()
	if d.State().Tree.Len() != 3 {
		t.Errorf("%d items are left after the expiry", d.State().Tree.Len())
	}
}

func TestNewOwnerReplacesAHashedOne(t *testing.T) {
	d := newDriver(t, protocol.OrderedLevel-1)
	create, keep := write(protocol.OpSet, word(0), "owner"), protocol.Operation{Kind: protocol.OpKeepWhile, Path: tree.Path{"kept"}, Keeper: tree.Path{"owner"}}
	d.must(create, write(protocol.OpSet, word(0), "kept"), keep)
	d.send(protocol.EncodeRaise(protocol.OrderedLevel))
	d.must(deletion("owner"), create, keep)
	if !d.item("kept").Exists() {
		t.Fatal("the item was removed with its former owner")
	}
	d.must(deletion("owner"))
	if d.item("kept").Exists() || d.records().Len() > 0 {
		t.Errorf("the item or one of %d records has outlived the owner", d.records().Len())
	}
}

func TestLeasedItemCountsAboutItsHeap(t *testing.T) {
	if strconv.IntSize < 64 {
		t.Skip("the estimate assumes 64-bit pointers")
	}
	const n = 3000
	for name, ttls := range map[string]int{"one expiry time": 1, "distinct expiry times": n} {
		base, d := liveHeap(), newDriver(t, protocol.KnownLevel)
		d.fill(tree.Path{"sessions"}, n)
		d.must(series(n, func(i int) protocol.Operation {
			return write(protocol.OpExpire, tree.IntValue(int64(1000+i%ttls)), "sessions", scatteredKey(i))
		})...)
		d.drain()
		heap := (liveHeap() - base) / n
		counted := d.State().Memory() / n
		t.Logf("%s: %d bytes counted, %d on the heap", name, counted, heap)
		if counted > heap*3/2 || heap > counted*5/4 {
			t.Fail()
		}
	}
}

func TestOrderedKeysGroupSubtrees(t *testing.T) {
	names := []string{"", "a", "\x01a", "ab", strings.Repeat("é", 64), strings.Repeat("k", protocol.MaxPlainKey-3), strings.Repeat("€", 300)}
	var paths []tree.Path
	for _, first := range names {
		paths = append(append(paths, tree.Path{first}), series(len(names), func(i int) tree.Path { return tree.Path{first, names[i]} })...)
	}
	for _, a := range paths {
		key := orderedKey(a)
		r, exact := rangeOf(a)
		if (tree.Path{key}).Validate() != nil || len(key) > protocol.MaxRecordKey || isPlainKey(key) != exact || exact && !appendKeyPath(nil, key).Equal(a) {
			t.Errorf("%q has the key %q", a, key)
		}
		for _, b := range paths {
			if in := r.contains(orderedKey(b)); in != b.HasPrefix(a) && (exact || !in) || (key == orderedKey(b)) != a.Equal(b) {
				t.Errorf("%q has the key %q, and %q has %q", a, key, b, orderedKey(b))
			}
		}
	}
}

func TestLargeRemovalTakesSmallSteps(t *testing.T) {
	const n = maxImmediateSweep + 1000
	d := newDriver(t, protocol.KnownLevel)
	d.DeferTemporary()
	d.fill(tree.Path{"sessions"}, n, day())
	if !d.State().TickBacklog() {
		t.Error("the new leases are no backlog")
	}
	d.drain()
	if _, allocated := d.try(deletion("sessions")); allocated > 32<<10 {
		t.Errorf("the removal allocated %d bytes", allocated)
	}
	removal := d.State().Changes[0]
	for _, step := range []struct {
		elapsed        uint64
		granted, about int
	}{{1000, 0, 200}, {0, 0, 200}, {3, 300, 450}, {100, 0, 800}, {1000, 0, 3000}} {
		d.fill(tree.Path{"other"}, step.granted, day())
		before := d.records().Len()
		d.step(protocol.EncodeTick(step.elapsed))
		if swept := before - d.records().Len(); swept < step.about*9/10 || swept > step.about*11/10 || !d.State().TickBacklog() {
			t.Errorf("a tick after %d ms swept %d records, want about %d and a backlog", step.elapsed, swept, step.about)
		}
	}
	d.drain()
	if d.State().TickBacklog() || len(removal.AllTemporary()) != n {
		t.Errorf("%d items are listed as temporary, want %d and no backlog", len(removal.AllTemporary()), n)
	}
}

// Later commands of the same entry modify the draft from which the list is built.
func TestDeferredTemporaryEqualsImmediate(t *testing.T) {
	kept := tree.Path{"sessions", scatteredKey(0)}
	change := func(deferred bool) Change {
		d := newDriver(t, protocol.KnownLevel)
		if deferred {
			d.DeferTemporary()
		}
		d.fill(kept[:1], maxImmediateTemporary+1, day())
		d.must(write(protocol.OpSet, word(0), "single"), day(), write(protocol.OpSet, word(0), "dependent"), protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"sessions", scatteredKey(1)}})
		d.Apply(d.entry(
			[]protocol.Operation{deletion("single"), write(protocol.OpPut, tree.ObjectValue(map[string]tree.Value{kept[1]: word(1)}), "sessions")},
			[]protocol.Operation{deletion(kept...)}, []protocol.Operation{write(protocol.OpSet, word(0), "sessions", "later"), day()}))
		return d.State().Changes[0]
	}
	got, want := change(true), change(false)
	if len(got.Effects().Temporary) >= len(want.Effects().Temporary) || !slices.EqualFunc(got.AllTemporary(), want.Effects().Temporary, tree.Path.Equal) {
		t.Errorf("got %d paths at once and %d in all, want %d in all", len(got.Effects().Temporary), len(got.AllTemporary()), len(want.Effects().Temporary))
	}
}
