package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// nestedWorkload draws small values, so that most parents are packed inside others and near a limit of packing.
type nestedWorkload struct {
	*rand.Rand
	// scale multiplies the lengths of strings and long lists.
	scale int
}

func (w nestedWorkload) key(int) string { return []string{"a", "b", "0", "1"}[w.IntN(4)] }

func (w nestedWorkload) value(depth int) tree.Value {
	switch n := w.IntN(20 + 30*min(depth, 1)); {
	case n == 0 && w.IntN(8) == 0:
		return tree.LinkValue(tree.Path{"a"})
	case n < 3:
		return text(w.IntN(400 * w.scale))
	case n < 20:
		return tree.IntValue(w.Int64N(3))
	case n < 24:
		return tree.ArrayValue(series(w.IntN(20*w.scale), func(int) tree.Value { return w.value(0) })...)
	case n < 32:
		return tree.ArrayValue(series(w.IntN(4), func(int) tree.Value { return w.value(depth - 1) })...)
	}
	return tree.ObjectValue(map[string]tree.Value{w.key(0): w.value(depth - 1), w.key(0): w.value(depth - 1)})
}

func (w nestedWorkload) operation(int) protocol.Operation {
	kinds := []protocol.OperationKind{protocol.OpSet, protocol.OpSet, protocol.OpPut, protocol.OpUpdate, protocol.OpReplace, protocol.OpInsert, protocol.OpDelete, protocol.OpAdd, protocol.OpMax, protocol.OpAppend, protocol.OpCreate, protocol.OpUnion, protocol.OpDifference, protocol.OpRemoveAt}
	for {
		if o := (protocol.Operation{Kind: kinds[w.IntN(len(kinds))], Path: series(1+w.IntN(3), w.key), Value: w.value(w.IntN(3))}); o.Validate() == nil {
			return o
		}
	}
}

func TestAdmissionCoversTheUnpackingOfNestedItems(t *testing.T) {
	for seed := range uint64(tier.Pick(8, 400)) {
		w, d, model := nestedWorkload{rand.New(rand.NewPCG(seed, 9)), 1 + 3*int(seed/4%2)}, newDriver(t, protocol.KnownLevel), []protocol.MemoryModel{protocol.OwnModel, protocol.NarrowModel, protocol.OwnModel, protocol.NarrowModel}[seed%4]
		// Net rounds down the 9/8 of each element's bytes, so its error grows with the length of the lists.
		rounding := int64(8 * w.scale)
		for round := range 300 {
			if seed%4 == 2 && round%20 == 0 { // takes the state to both sides of the minimum in treeMemory
				deferred := series(w.IntN(3), func(int) protocol.Operation { return write(protocol.OpSet, text(1), "y") })
				d.must(write(protocol.OpSet, text(1), "x"), onLeave(tree.Path{"x"}, deferred...))
			}
			start := d.State()
			group := series(1+w.IntN(3), func(int) protocol.Transaction {
				return protocol.Transaction{Operations: series(1+w.IntN(2), w.operation)}
			})
			var net int64
			for n, transaction := range group {
				g, before := start.memoryDeltaUnder(model, transaction), d.State().MemoryUnder(model)
				if now, was := start.Memory()+start.MemoryDelta(transaction).Alone, start.MemoryUnder(protocol.NarrowModel)+start.memoryDeltaUnder(protocol.NarrowModel, transaction).Alone; now > was {
					t.Fatalf("seed %d, round %d: %v needs a limit of %d, and of %d at level 6", seed, round, transaction, now, was)
				}
				d.step(d.encode(transaction))
				grown, total := d.State().MemoryUnder(model)-before, d.State().MemoryUnder(model)-start.MemoryUnder(model)
				net += g.Net + rounding
				if grown > g.Gross+rounding || total > net || n == 0 && grown > g.Alone+rounding {
					t.Fatalf("seed %d, round %d: transaction %d added %d bytes, and the group %d; estimated %+v, and %d for the group\n%v\n%v",
						seed, round, n, grown, total, g, net, group, start.Tree.Root().Value())
				}
			}
		}
	}
}

func counters(n int) tree.Value {
	members := map[string]tree.Value{}
	for i := range n {
		members[fmt.Sprint("c", i)] = tree.IntValue(0)
	}
	return tree.ObjectValue(members)
}

func TestUnpackingOfOneItemIsChargedOnce(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	d.must(write(protocol.OpSet, counters(50), "map"))
	additions := series(100, func(i int) protocol.Operation { return write(protocol.OpSet, text(1), "map", fmt.Sprint("new", i)) })
	if g := d.State().MemoryDelta(protocol.Transaction{Operations: additions}); g.Net > 100*protocol.FieldMemory+tree.MaxUnpackingMemory {
		t.Errorf("100 new leaves are charged %+v", g)
	}
}

func TestOnLeaveOperationsThatUnpackWideRecordsDoNotGrowTheState(t *testing.T) {
	for _, records := range []int{0, 1, 5, 20} {
		d := newDriver(t, protocol.KnownLevel)
		for i := range records {
			d.must(write(protocol.OpSet, counters(60), "records", fmt.Sprint("r", i)))
		}
		additions := series(5, func(i int) protocol.Operation {
			return write(protocol.OpSet, text(1), "records", fmt.Sprint("r", i), "new")
		})
		d.must(write(protocol.OpSet, text(1), "x"), onLeave(tree.Path{"x"}, additions...))
		before := d.State()
		d.must(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"x"}})
		_, ran := d.State().Tree.Get(additions[4].Path)
		if after := d.State().Memory(); !ran || after > before.Memory() || before.Memory() > before.MemoryUnder(protocol.NarrowModel) {
			t.Errorf("%d records: ran %v, from %d to %d bytes; %d at level 6", records, ran, before.Memory(), after, before.MemoryUnder(protocol.NarrowModel))
		}
	}
}

// A full cluster accepts exactly the writes that add nothing.
func TestOverwritingANestedRecordNeedsNoRoom(t *testing.T) {
	parse := func(text string) tree.Value {
		v, err := tree.ParseJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	for _, records := range []int{1, 100} { // one record is packed together with its ancestors
		d := newDriver(t, protocol.KnownLevel)
		for i := range records {
			d.step(d.encode(protocol.Transaction{Operations: []protocol.Operation{
				write(protocol.OpSet, parse(`{"name":"Ann","home":{"city":"Oslo","zip":1},"tags":["a","b"]}`), "users", fmt.Sprint("u", i)),
			}}))
		}
		for _, o := range []protocol.Operation{
			write(protocol.OpPut, parse(`{"name":"Bob","home":{"city":"Rome","zip":2},"tags":["c","d"]}`), "users", "u0"),
			write(protocol.OpPut, parse(`{"name":"Bobby","home":{"city":"Ys","zip":2},"tags":["c","d"]}`), "users", "u0"),
			write(protocol.OpPut, parse(`{"nick":"Bob","work":{"city":"Rome","zip":2},"tags":["c","d"]}`), "users", "u0"),
			write(protocol.OpPut, parse(`{"city":"Paris"}`), "users", "u0", "home"),
			write(protocol.OpSet, parse(`{"home":{"city":"Ys"},"tags":[]}`), "users", "u0"),
			write(protocol.OpSet, parse(`["long"]`), "users", "u0", "tags"),
			write(protocol.OpSet, parse(`"c"`), "users", "u0", "tags", "1"),
			write(protocol.OpSet, tree.Value{}, "users", "u0", "home", "zip"),
			write(protocol.OpAdd, tree.IntValue(1), "users", "u0", "home", "zip"),
		} {
			if g := d.State().MemoryDelta(protocol.Transaction{Operations: []protocol.Operation{o}}); g.Alone > 0 {
				t.Errorf("among %d records, %v of %v at %v is charged %+v", records, o.Kind, o.Value, o.Path, g)
			}
		}
	}
}

// The removal frees less than the unpacking of either wide item would add.
func TestConsumerThatEnlargesAWideItemNeedsNoRoom(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	d.must(write(protocol.OpSet, counters(40), "map"), write(protocol.OpSet, nulls(50), "list"), write(protocol.OpSet, text(500), "task"))
	one := tree.IntValue(1)
	for _, operations := range [][]protocol.Operation{
		{deletion("task"), write(protocol.OpAdd, one, "map", "new")},
		{deletion("task"), write(protocol.OpMax, one, "map", "new")},
		{deletion("task"), write(protocol.OpCreate, one, "map")},
		{deletion("task"), write(protocol.OpSet, one, "map", "new"), write(protocol.OpAdd, one, "map", "c1")},
		{deletion("task"), write(protocol.OpAppend, one, "list")},
		{deletion("task"), write(protocol.OpUnion, tree.ArrayValue(one), "list")},
		{deletion("task"), write(protocol.OpRemoveAt, one, "list"), write(protocol.OpAppend, one, "list")},
	} {
		if g := d.State().MemoryDelta(protocol.Transaction{Operations: operations}); g.Alone > 0 {
			t.Errorf("%v is charged %+v", operations, g)
		}
	}
}
