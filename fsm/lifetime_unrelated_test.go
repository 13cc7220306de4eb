package fsm

import (
	"runtime"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Decoding a record allocates its path, so an operation that visits the unrelated leases allocates at least once
// for each. The deeper pages of a larger index account for far less.
func TestWorkDoesNotGrowWithUnrelatedLeases(t *testing.T) {
	const few, many = 10, 1000
	own, leased := tree.Path{"own"}, tree.Path{"own", scatteredKey(0)}
	apply := func(operations ...protocol.Operation) func(*driver) { return func(d *driver) { d.must(operations...) } }
	ofSession := func(kind protocol.Kind) func(*driver) {
		return func(d *driver) { d.step(protocol.AppendCommand(nil, kind, protocol.Header{Session: d.session}, nil)) }
	}
	revert := func(path tree.Path) func(*driver) {
		return func(d *driver) {
			r := reverter{t: t, Machine: d.Machine, header: protocol.Header{Session: d.step(openCommand()).Detail}}
			parts := r.stage(revertContent(path, write(protocol.OpPut, tree.StringValue("past"), leased...)))
			if answer := r.send(protocol.KindRevert)(protocol.EncodeRevert(protocol.Revert{Path: path, Parts: parts}, nil)); answer.Code != protocol.CodeOK {
				t.Fatal(answer.Code.Err())
			}
			d.index = d.State().Index
		}
	}
	cases := []struct {
		name string
		run  func(*driver)
	}{
		{"remove a leaf", apply(deletion(leased...))},
		{"remove a subtree", apply(deletion(own...))},
		{"put", apply(write(protocol.OpPut, tree.ObjectValue(nil), own...))},
		{"spare lifetimes", apply(set(t, "own.plain.a", `1`), protocol.Operation{Kind: protocol.OpRemove, Path: own.Child("plain"), Spares: protocol.SpareLifetimes})},
		{"merge at the root", apply(write(protocol.OpSet, tree.ObjectValue(map[string]tree.Value{"own": word(0)})))},
		{"shorten an array", apply(write(protocol.OpRemoveAt, tree.IntValue(0), "own", "array"))},
		{"renew", apply(day(leased...))},
		{"persist", apply(protocol.Operation{Kind: protocol.OpPersist, Path: leased})},
		{"remove an owner", apply(protocol.Operation{Kind: protocol.OpKeepWhile, Path: own, Keeper: leased}, deletion(leased...))},
		{"revert a leaf", revert(leased)},
		{"revert a subtree", revert(own)},
		{"plan a revert", func(d *driver) { d.State().RevertTarget(tree.New(), own, func(tree.Path) bool { return false }) }},
		{"list temporary items", func(d *driver) { d.State().Temporary(own) }},
		{"open a session", func(d *driver) { d.step(openCommand()) }},
		{"refresh a session", ofSession(protocol.KindRefresh)},
		{"close a session", ofSession(protocol.KindLeave)},
		{"tick", func(d *driver) { d.step(protocol.EncodeTick(1)) }},
		{"expire", func(d *driver) { d.step(protocol.EncodeTick(2000)) }},
		{"read lifetimes", func(d *driver) {
			d.State().Lease(leased)
			d.State().Owners(leased)
			d.State().SessionTTL(d.session)
		}},
		{"read memory", func(d *driver) { d.State().CoordinationMemory(d.State().Memory()) }},
	}
	// Ephemeral items from before the upgrade keep their hashed keys.
	for _, level := range []protocol.Level{protocol.KnownLevel, protocol.OrderedLevel - 1} {
		measure := func(unrelated int) []int {
			d := newDriver(t, level)
			if level < protocol.OrderedLevel {
				other := reverter{t: t, Machine: d.Machine, header: protocol.Header{Session: d.step(openCommand()).Detail}}
				for first := 0; first < unrelated; first += few {
					other.write(slices.Concat(series(few, func(i int) []protocol.Operation {
						return []protocol.Operation{write(protocol.OpPut, word(0), "other", scatteredKey(first+i)), write(protocol.OpEphemeral, tree.IntValue(MaxLease))}
					})...)...)
				}
				d.index = d.State().Index
				d.step(protocol.EncodeRaise(protocol.KnownLevel))
			} else {
				d.fill(tree.Path{"other"}, unrelated, day())
			}
			return series(len(cases), func(i int) int {
				d.must(deletion(own...), write(protocol.OpSet, nulls(fewRemoved), "own", "array"), write(protocol.OpEphemeral, tree.IntValue(1000)))
				d.fill(own, 3, write(protocol.OpExpire, tree.IntValue(1000)))
				d.drain()
				return allocationsOf(func() { cases[i].run(d); d.drain() })
			})
		}
		base := measure(few)
		for i, got := range measure(many) {
			if level < protocol.OrderedLevel && cases[i].name == "read memory" {
				continue // any hashed record may belong to a recipe
			}
			if got > base[i]+many*3/4 {
				t.Errorf("%s: %d allocations beside %d leases of level %d, and %d beside %d", cases[i].name, got, many, level, base[i], few)
			}
		}
	}
}

func allocationsOf(run func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return int(after.Mallocs - before.Mallocs)
}

func TestManyRemovalsSweepOnlyTheirCommonAncestor(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	d.fill(tree.Path{"other"}, maxImmediateSweep, day())
	var create, remove []protocol.Operation
	for i := range maxCleanup/subtreeCost + 5 {
		path := tree.Path{"tenants", scatteredKey(i), "sessions"}
		create, remove = append(create, write(protocol.OpSet, nulls(fewRemoved+1), path...), day()), append(remove, deletion(path...))
	}
	d.must(create...)
	d.must(remove...)
	_, queued := d.State().Lives.Get(atSweeps)
	if listed := len(unreverted(d.State())); queued || listed != len(remove) || d.records().Len() != maxImmediateSweep {
		t.Errorf("%d items are listed as temporary, %d records are left, and a sweep is queued: %v", listed, d.records().Len(), queued)
	}
}
