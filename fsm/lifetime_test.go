package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func (l *leaser) insert(key string, more ...protocol.Operation) {
	l.t.Helper()
	insert := protocol.Operation{Kind: protocol.OpInsert, Path: tree.Path{key}}
	l.apply(l.command(append([]protocol.Operation{insert}, more...)...))
}

func (l *leaser) lives() int {
	all, _ := l.m.State().Lives.Get(tree.Path{indexRecords})
	return all.Len()
}

// A chain of any length must not stall a replica. The rest of the cascade runs in the following
// ticks, which are due immediately.
func TestCascadeStepsAreBounded(t *testing.T) {
	l := newLeaser(t)
	const items = 2*maxCascadeSteps + 10
	for i := range items {
		l.insert(fmt.Sprint(i))
		if i > 0 {
			l.apply(l.command(protocol.Operation{Kind: protocol.OpKeepWhile, Path: tree.Path{fmt.Sprint(i)}, Keeper: tree.Path{fmt.Sprint(i - 1)}}))
		}
	}
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"0"}}))
	for left := l.m.State().Tree.Root().Len(); left > 0; {
		if wait, needed := l.m.State().NextTick(); !needed || wait != 0 {
			t.Fatalf("%d items are left, and the next tick is needed in %d: %v", left, wait, needed)
		}
		l.apply(protocol.EncodeTick(1))
		now := l.m.State().Tree.Root().Len()
		if now >= left || left-now > maxCascadeSteps {
			t.Fatalf("one tick has gone from %d items to %d", left, now)
		}
		left = now
	}
	if _, needed := l.m.State().NextTick(); needed || l.lives() > 0 {
		t.Errorf("another tick is needed: %v; %d lives are left", needed, l.lives())
	}
}

// The change that ends a session must not include steps of an earlier, unfinished cascade.
func TestSessionEndQueuesBehindABacklog(t *testing.T) {
	l := newLeaser(t)
	l.insert("keeper")
	for i := range 2 * maxCascadeSteps {
		l.insert(fmt.Sprint(i), protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"keeper"}})
	}
	l.insert("mine", protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)})
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"keeper"}}))
	before := l.m.State().Tree
	l.apply(protocol.AppendCommand(nil, protocol.KindLeave, protocol.Header{Session: l.session}, nil))
	if after := l.m.State().Tree; after.Revision() != before.Revision() {
		t.Errorf("%d items are left of %d", after.Root().Len(), before.Root().Len())
	}
	l.apply(protocol.EncodeTick(1), protocol.EncodeTick(1), protocol.EncodeTick(1))
	if left := l.m.State().Tree.Root().Len(); left != 0 {
		t.Errorf("%d items are left in the end", left)
	}
}

// A dependent that is removed and recreated before the cascade reaches it is a different item.
func TestCascadeSkipsRecreatedItems(t *testing.T) {
	l := newLeaser(t)
	l.insert("keeper")
	var keys []string
	for i := range maxCascadeSteps + 500 {
		keys = append(keys, fmt.Sprint(i))
		l.insert(keys[i], protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"keeper"}})
	}
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"keeper"}}))
	var again []string
	for _, key := range keys {
		if _, waits := l.m.State().Tree.Get(tree.Path{key}); waits {
			again = append(again, key)
			l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{key}}))
			l.insert(key, protocol.Operation{Kind: protocol.OpExpire, Value: tree.IntValue(MaxLease)})
		}
	}
	for range 5 {
		l.apply(protocol.EncodeTick(1))
	}
	if left := l.m.State().Tree.Root().Len(); len(again) < 400 || left != len(again) {
		t.Errorf("%d of %d items that came again are left", left, len(again))
	}
}

// A dependent accepts writes until the cascade reaches it, so it can still be detached.
func TestItemDetachedDuringACascadeSurvives(t *testing.T) {
	tier.Slow(t)
	for name, free := range map[string]func(l *leaser, dependent tree.Path){
		"persist": func(l *leaser, dependent tree.Path) {
			l.apply(l.command(protocol.Operation{Kind: protocol.OpPersist, Path: dependent}))
		},
		"next session": func(l *leaser, dependent tree.Path) {
			l.session, l.sequence = opened(t, l.m, l.index), 0
			l.apply(l.command(protocol.Operation{Kind: protocol.OpEphemeral, Path: dependent, Value: tree.IntValue(1000)}))
		},
		"same session": func(l *leaser, dependent tree.Path) {
			l.apply(l.command(protocol.Operation{Kind: protocol.OpEphemeral, Path: dependent, Value: tree.IntValue(1000)}))
		},
	} {
		l := newLeaser(t)
		for i := range maxCascadeSteps + 500 {
			l.insert(fmt.Sprint(i),
				protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)},
				protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{{Kind: protocol.OpDelete, Path: tree.Path{"other"}}}})
		}
		l.apply(protocol.AppendCommand(nil, protocol.KindLeave, protocol.Header{Session: l.session}, nil))
		freed := l.m.State().Tree.Root().Len()
		for key := range l.m.State().Tree.Root().Children() {
			free(l, tree.Path{key})
		}
		for range 5 {
			l.apply(protocol.EncodeTick(1))
		}
		if left := l.m.State().Tree.Root().Len(); freed < 400 || left != freed {
			t.Errorf("%s: of %d items %d are left", name, freed, left)
		}
	}
}

// An item that is detached in the change that removes its owner must survive.
func TestItemDetachedAsItsOwnerIsRemovedSurvives(t *testing.T) {
	l := newLeaser(t)
	owner, dependent := tree.Path{"keeper"}, tree.Path{"kept"}
	l.insert("keeper")
	l.insert("kept", protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: owner},
		protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{{Kind: protocol.OpDelete, Path: owner}}})
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: owner}, protocol.Operation{Kind: protocol.OpPersist, Path: dependent}))
	if _, ok := l.m.State().Tree.Get(dependent); !ok {
		t.Error("it is gone")
	}
}

// The stale record of a recreated item must not affect its new dependency, even if the dependency
// is mutual.
func TestRecreatedDependentIsRemovedWithItsOwner(t *testing.T) {
	owner, dependent := tree.Path{"keeper"}, tree.Path{"kept"}
	keep := protocol.Operation{Kind: protocol.OpKeepWhile, Path: dependent, Keeper: owner}
	inTurn := protocol.Operation{Kind: protocol.OpKeepWhile, Path: owner, Keeper: dependent}
	for _, test := range []struct {
		first protocol.Operation
		again tree.Path
	}{{keep, dependent}, {keep, owner}, {inTurn, dependent}, {inTurn, owner}} {
		for times := range 3 {
			l := newLeaser(t)
			l.insert("keeper")
			l.insert("kept")
			l.apply(l.command(test.first))
			l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: test.again}))
			l.apply(l.command(protocol.Operation{Kind: protocol.OpSet, Path: dependent}, protocol.Operation{Kind: protocol.OpSet, Path: owner}))
			for range 1 + times {
				l.apply(l.command(keep))
			}
			if _, ok := l.m.State().Tree.Get(dependent); !ok {
				t.Errorf("%v again: it is gone, and its keeper is there", test.again)
			}
			l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: owner}))
			if _, ok := l.m.State().Tree.Get(dependent); ok || l.lives() > 0 {
				t.Errorf("%v again: it is there: %v; %d lives", test.again, ok, l.lives())
			}
		}
	}
}

// The old and the new item have the same creation revision.
func TestItemRecreatedInOneTransactionInheritsNoLifetime(t *testing.T) {
	owner, item, deep := tree.Path{"keeper"}, tree.Path{"item"}, tree.Path{"item", "deep"}
	given := []protocol.Operation{
		{Kind: protocol.OpInsert, Path: deep},
		{Kind: protocol.OpExpire, Path: deep, Value: tree.IntValue(10)},
		{Kind: protocol.OpKeepWhile, Path: item, Keeper: owner},
		{Kind: protocol.OpOnLeave, Path: deep, Leave: []protocol.Operation{{Kind: protocol.OpSet, Path: tree.Path{"left"}}}},
	}
	for _, kind := range []protocol.OperationKind{protocol.OpRemove, protocol.OpSet, protocol.OpReplace} {
		l := newLeaser(t)
		l.insert("keeper")
		l.apply(l.command(slices.Concat(given, []protocol.Operation{
			{Kind: kind, Path: item}, {Kind: protocol.OpDelete, Path: item}, {Kind: protocol.OpInsert, Path: deep}})...))
		if _, ok := l.m.State().Lease(deep); ok || l.lives() > 0 {
			t.Errorf("after %v it has a lease: %v; %d lives", kind, ok, l.lives())
		}
		l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: owner}))
		if _, ok := l.m.State().Tree.Get(deep); !ok {
			t.Errorf("after %v it has gone with the keeper of the one before", kind)
		}
	}
}

// The removal and the recreation happen in the same revision.
func TestItemRecreatedOnLeaveInheritsNoLifetime(t *testing.T) {
	l := newLeaser(t)
	owner, deep := tree.Path{"keeper"}, tree.Path{"item", "deep"}
	l.insert("keeper", protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{{Kind: protocol.OpInsert, Path: deep}}},
		protocol.Operation{Kind: protocol.OpInsert, Path: deep},
		protocol.Operation{Kind: protocol.OpExpire, Value: tree.IntValue(10)},
		protocol.Operation{Kind: protocol.OpKeepWhile, Path: tree.Path{"item"}, Keeper: owner},
		protocol.Operation{Kind: protocol.OpRemove, Path: owner})
	if _, ok := l.m.State().Tree.Get(deep); !ok {
		t.Fatal("it is not made")
	}
	if _, ok := l.m.State().Lease(deep); ok || l.lives() > 0 {
		t.Errorf("it has a lease: %v; %d lives", ok, l.lives())
	}
}

// Oversized on-leave operations would otherwise stop every replica.
func TestOversizedOnLeaveOperationsAreRejected(t *testing.T) {
	l := newLeaser(t)
	l.insert("a")
	half := protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"b"}, Value: tree.StringValue(strings.Repeat("x", MaxLeaveBytes/2-9))}
	fits := protocol.Operation{Kind: protocol.OpOnLeave, Path: tree.Path{"a"}, Leave: []protocol.Operation{half, half}}
	if n := len(protocol.AppendOperations(nil, fits.Leave)); n != MaxLeaveBytes-1 {
		t.Fatalf("%d bytes", n)
	}
	l.apply(l.command(fits))
	large := protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpOnLeave, Path: tree.Path{"a"}, Leave: []protocol.Operation{half, half, half}}}}
	if _, err := protocol.EncodeBody(large); !errors.Is(err, tree.ErrTooLarge) {
		t.Errorf("encoded with error %v", err)
	}
	answers := applied(t, l.m, commandLog(l.index+1, transactionCommand(protocol.Header{Session: l.session, Sequence: 9, Floor: 9}, large)))
	if answers[0].Code != protocol.CodeTooLarge {
		t.Errorf("answered %+v", answers[0])
	}
}

// Affected owners are found through the index, not by scanning all owners.
func TestWriteCostIsIndependentOfUnrelatedOwners(t *testing.T) {
	allocations := func(owners int) float64 {
		l := newLeaser(t)
		l.insert("keepers")
		l.insert("kept")
		for i := range owners {
			key := fmt.Sprint(i)
			l.apply(l.command(
				protocol.Operation{Kind: protocol.OpInsert, Path: tree.Path{"keepers", key}},
				protocol.Operation{Kind: protocol.OpInsert, Path: tree.Path{"kept", key}},
				protocol.Operation{Kind: protocol.OpKeepWhile, Path: tree.Path{"kept", key}, Keeper: tree.Path{"keepers", key}}))
		}
		draft := newDraft(l.m.State().Tree, l.m.State().Lives)
		object := tree.ObjectValue(map[string]tree.Value{"0": tree.NullValue(), "other": tree.NullValue()})
		write := []protocol.Operation{
			{Kind: protocol.OpSet, Path: tree.Path{"keepers"}, Value: object},
			{Kind: protocol.OpSet, Path: tree.Path{"beside"}},
			{Kind: protocol.OpRemove, Path: tree.Path{"beside"}},
		}
		return testing.AllocsPerRun(20, func() { draft.Apply(protocol.Transaction{Operations: write}) })
	}
	if few, many := allocations(10), allocations(tier.Pick(1000, 5000)); many > few+20 {
		t.Errorf("a write takes %v allocations with 10 keepers, and %v with many", few, many)
	}
}

// A written value is not traversed where the subtree contains no owners.
func TestObjectWithoutOwnersIsNotTraversed(t *testing.T) {
	allocations := func(size int) float64 {
		members := map[string]tree.Value{}
		for i := range size {
			members[fmt.Sprint(i)] = tree.NullValue()
		}
		write := protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"beside"}, Value: tree.ObjectValue(members)}
		l := newLeaser(t)
		l.insert("keeper", protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{{Kind: protocol.OpDelete, Path: tree.Path{"a"}}}}, write)
		draft := newDraft(l.m.State().Tree, l.m.State().Lives)
		return testing.AllocsPerRun(20, func() { draft.Apply(protocol.Transaction{Operations: []protocol.Operation{write}}) })
	}
	if few, many := allocations(10), allocations(1000); many > few+50 {
		t.Errorf("it takes %v allocations for 10 members, and %v for 1000", few, many)
	}
}

// On-leave operations count towards maxCascadeSteps, because they cost as much as removals.
func TestOnLeaveOperationsCountAsCascadeSteps(t *testing.T) {
	l := newLeaser(t)
	l.insert("keeper")
	count := protocol.Operation{Kind: protocol.OpAdd, Path: tree.Path{"n"}, Value: tree.IntValue(1)}
	const items = 50
	for i := range items {
		l.insert(fmt.Sprint(i),
			protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"keeper"}},
			protocol.Operation{Kind: protocol.OpOnLeave, Leave: slices.Repeat([]protocol.Operation{count}, MaxLeave)})
	}
	made := func() int64 {
		item, _ := l.m.State().Tree.Get(tree.Path{"n"})
		return item.Value().Int()
	}
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"keeper"}}))
	for before := int64(0); ; l.apply(protocol.EncodeTick(1)) {
		now := made()
		if now > before+maxCascadeSteps+MaxLeave {
			t.Fatalf("one change has gone from %d to %d of them", before, now)
		}
		before = now
		if now == items*MaxLeave {
			return
		}
	}
}

// A refresh renews one lease, which covers all the session's items.
func TestRefreshCostIsIndependentOfItemCount(t *testing.T) {
	allocations := func(items int) float64 {
		l := newLeaser(t)
		for i := range items {
			l.insert(fmt.Sprint(i), protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)})
		}
		draft := newDraft(l.m.State().Tree, l.m.State().Lives)
		return testing.AllocsPerRun(20, func() { draft.refreshSession(l.session) })
	}
	if few, many := allocations(maxStaleChecks), allocations(2000); many > few+20 {
		t.Errorf("it takes %v allocations with %d items, and %v with 2000", few, maxStaleChecks, many)
	}
}

// A write that changes nothing measures the overhead that every write pays.
func TestWritesWithoutLifetimesHaveNoOverhead(t *testing.T) {
	draft := NewDraft(tree.New())
	write := protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpSet, Path: tree.Path{"a"}, Value: tree.IntValue(1)}}}
	draft.Apply(write)
	if n := testing.AllocsPerRun(100, func() { draft.Apply(write) }); n > 0 {
		t.Errorf("a write that changes nothing takes %v allocations", n)
	}
}

// Stale records of dependents must be collected, along with their entries in the owners' lists.
func TestStaleDependentsAreCollected(t *testing.T) {
	tier.Slow(t)
	l := newLeaser(t)
	l.insert("keeper")
	peak := 0
	for i := range 10 * minSweepRecords {
		key := fmt.Sprint(i)
		l.insert(key,
			protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"keeper"}},
			protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)})
		l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{key}}))
		peak = max(peak, l.m.State().Lives.Len())
		if peak > 12*minSweepRecords {
			t.Fatalf("%d entries after %d items that are gone", peak, i)
		}
	}
}

// An empty record must be removed from the index and from every list in it.
func TestEmptyLifetimeRecordIsDeleted(t *testing.T) {
	l := newLeaser(t)
	a, b := tree.Path{"a"}, tree.Path{"b"}
	onLeave := []protocol.Operation{{Kind: protocol.OpDelete, Path: b}}
	for name, taken := range map[string][2]protocol.Operation{
		"lease":     {{Kind: protocol.OpExpire, Path: b, Value: tree.IntValue(1)}, {Kind: protocol.OpPersist, Path: b}},
		"keeper":    {{Kind: protocol.OpKeepWhile, Path: b, Keeper: a}, {Kind: protocol.OpPersist, Path: b}},
		"session":   {{Kind: protocol.OpEphemeral, Path: b, Value: tree.IntValue(1)}, {Kind: protocol.OpPersist, Path: b}},
		"on leave":  {{Kind: protocol.OpOnLeave, Path: b, Leave: onLeave}, {Kind: protocol.OpOnLeave, Path: b}},
		"left":      {{Kind: protocol.OpOnLeave, Path: a, Leave: onLeave}, {Kind: protocol.OpRemove, Path: a}},
		"no keeper": {{Kind: protocol.OpKeepWhile, Path: b, Keeper: a}, {Kind: protocol.OpRemove, Path: a}},
	} {
		l.insert("a")
		l.insert("b")
		l.apply(l.command(taken[0], protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"c"}}))
		l.apply(l.command(taken[1]))
		for _, list := range []string{indexRecords, indexBeneath, indexNew, indexEnded} {
			if item, _ := l.m.State().Lives.Get(tree.Path{list}); item.Len() > 0 {
				t.Errorf("%s: %q has %v", name, list, item.Value())
			}
		}
		l.apply(l.command(protocol.Operation{Kind: protocol.OpDelete, Path: a}, protocol.Operation{Kind: protocol.OpDelete, Path: b}))
	}
}

// Lifetime records must be rolled back with their transaction, even within one batch.
func TestRejectedTransactionEndsNoLaterLease(t *testing.T) {
	l := newLeaser(t)
	a, lease := tree.Path{"a"}, tree.IntValue(MaxLease)
	onLeave := []protocol.Operation{{Kind: protocol.OpInsert, Path: tree.Path{"b"}}, {Kind: protocol.OpExpire, Value: lease}, {Kind: protocol.OpRemove, Path: tree.Path{"none"}}}
	l.insert("a", protocol.Operation{Kind: protocol.OpExpire, Value: lease})
	l.insert("leaves", protocol.Operation{Kind: protocol.OpOnLeave, Leave: onLeave})
	l.index++
	answers := applied(t, l.m, commandLog(l.index,
		l.command(protocol.Operation{Kind: protocol.OpRemove, Path: a}, protocol.Operation{Kind: protocol.OpInsert, Path: a}, protocol.Operation{Kind: protocol.OpExpire, Path: a, Value: lease}, protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"none"}}),
		l.command(protocol.Operation{Kind: protocol.OpSet, Path: a, Value: tree.IntValue(2)})))
	if answers[0].Code != protocol.CodeNotFound || answers[1].Code != protocol.CodeOK {
		t.Fatalf("answered %+v", answers)
	}
	if _, ok := l.m.State().Lease(a); !ok {
		t.Error("the item has lost its lease")
	}
	b := tree.Path{"b"}
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"leaves"}}),
		l.command(protocol.Operation{Kind: protocol.OpInsert, Path: b}, protocol.Operation{Kind: protocol.OpExpire, Value: lease}, protocol.Operation{Kind: protocol.OpSet, Path: b, Value: tree.IntValue(2)}))
	if _, ok := l.m.State().Lease(b); !ok {
		t.Error("what comes where an operation for leaving was refused has no lease")
	}
}

// Otherwise the session's node would refresh the lease forever.
func TestSessionWithoutItemsLosesItsLease(t *testing.T) {
	l := newLeaser(t)
	const items = 3 * maxStaleChecks
	for i := range items {
		l.insert(fmt.Sprint(i), protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)})
	}
	for i := range items {
		l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{fmt.Sprint(i)}}))
	}
	refresh := protocol.AppendCommand(nil, protocol.KindRefresh, protocol.Header{Session: l.session}, nil)
	refreshes := 0
	for ; l.lives() > 0; refreshes++ {
		l.index++
		applied(t, l.m, commandLog(l.index, refresh))
	}
	if refreshes != items/maxStaleChecks {
		t.Errorf("it took %d refreshes", refreshes)
	}
}

// A refresh counts as activity, so the session does not expire.
func TestRefreshedSessionDoesNotExpire(t *testing.T) {
	l := newLeaser(t)
	l.insert("a", protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(protocol.SessionTTL)})
	refresh := protocol.AppendCommand(nil, protocol.KindRefresh, protocol.Header{Session: l.session}, nil)
	for range 6 {
		l.apply(protocol.EncodeTick(protocol.SessionTTL / 2))
		l.apply(refresh)
	}
	l.insert("b")
	for range protocol.MaxSessions + 1 {
		l.apply(openCommand(), refresh)
	}
	l.insert("c")
}

// Keys that on-leave operations generate are numbered from the start of their own change.
func TestOnLeaveKeysDoNotDependOnBatching(t *testing.T) {
	onLeave := []protocol.Operation{{Kind: protocol.OpCreate, Path: tree.Path{"left"}}}
	logs := func(l *leaser) (commands [][]byte) {
		create := protocol.Operation{Kind: protocol.OpCreate, Path: tree.Path{"made"}}
		for _, key := range []string{"a", "b", "c"} {
			path := tree.Path{key}
			commands = append(commands, l.command(protocol.Operation{Kind: protocol.OpInsert, Path: path}, protocol.Operation{Kind: protocol.OpOnLeave, Leave: onLeave}))
		}
		return append(commands,
			l.command(protocol.Operation{Kind: protocol.OpExpire, Path: tree.Path{"a"}, Value: tree.IntValue(1)}),
			l.command(protocol.Operation{Kind: protocol.OpEphemeral, Path: tree.Path{"b"}, Value: tree.IntValue(10)}),
			protocol.EncodeTick(0), protocol.EncodeTick(0),
			l.command(create, create), protocol.EncodeTick(2),
			l.command(create, create, create), protocol.AppendCommand(nil, protocol.KindLeave, protocol.Header{Session: l.session}, nil),
			l.command(create, protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"c"}}))
	}
	together, apart := newLeaser(t), newLeaser(t)
	together.apply(logs(together)...)
	for _, command := range logs(apart) {
		apart.apply(command)
	}
	if a, b := together.m.State().Tree, apart.m.State().Tree; a.Digest() != b.Digest() || a.Len() < 9 {
		t.Errorf("in one batch %v, in many %v", a.Root().Value(), b.Root().Value())
	}
}
