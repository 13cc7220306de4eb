package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func onLeave(path tree.Path, operations ...protocol.Operation) protocol.Operation {
	return protocol.Operation{Kind: protocol.OpOnLeave, Path: path, Leave: operations}
}

func day(path ...string) protocol.Operation {
	return write(protocol.OpExpire, tree.IntValue(24*3600_000), path...)
}

func text(bytes int) tree.Value { return tree.StringValue(strings.Repeat("x", bytes)) }

func deletion(path ...string) protocol.Operation {
	return protocol.Operation{Kind: protocol.OpDelete, Path: path}
}

func TestRunningOnLeaveOperationsDoesNotGrowTheState(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	for i := range 30 {
		key := strconv.Itoa(i)
		d.must(write(protocol.OpSet, tree.Value{}, "items", key), onLeave(nil, write(protocol.OpSet, nulls(1000), "built", key)))
	}
	before := d.State().Memory()
	if replica := restored(t, persist(t, d.Machine)).State().Memory(); replica != before {
		t.Errorf("the state has %d bytes, and %d after a snapshot", before, replica)
	}
	d.must(deletion("items"))
	d.drain()
	if after := d.State().Memory(); d.item("built").Len() != 30 || after > before || after < before*8/10 {
		t.Errorf("the state went from %d to %d bytes, with %d arrays", before, after, d.item("built").Len())
	}
}

func TestNoCreditIsGivenTwice(t *testing.T) {
	const size = 100_000
	big, object := text(size), func(key string) tree.Value { return tree.ObjectValue(map[string]tree.Value{key: text(size)}) }
	x, pair := tree.Path{"x"}, func(a, b int) tree.Value { return tree.ObjectValue(map[string]tree.Value{"a": text(a), "b": text(b)}) }
	armed := onLeave(x, write(protocol.OpCreate, nulls(600), "log"))
	for name, c := range map[string]struct {
		setup []protocol.Operation
		protocol.Transaction
		// net and alone report whether the transaction is free by that measure.
		net, alone bool
	}{
		"overwrite":          {[]protocol.Operation{write(protocol.OpSet, big, "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, big, "x")}}, true, true},
		"put":                {[]protocol.Operation{write(protocol.OpSet, object("a"), "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpPut, object("a"), "x")}}, true, true},
		"renewal":            {[]protocol.Operation{write(protocol.OpSet, big, "x"), day()}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, big, "x"), day()}}, true, true},
		"put of other keys":  {[]protocol.Operation{write(protocol.OpSet, object("a"), "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpPut, object("b"), "x")}}, false, true},
		"merge of same size": {[]protocol.Operation{write(protocol.OpSet, pair(size, 0), "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, pair(0, size), "x")}}, false, true},
		"element":            {[]protocol.Operation{write(protocol.OpAppend, big, "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, big, "x", "0")}}, false, true},
		"move":               {[]protocol.Operation{write(protocol.OpSet, big, "p", "x")}, protocol.Transaction{Operations: []protocol.Operation{deletion("p", "x"), write(protocol.OpSet, big, "p", "y")}}, false, true},
		"same on-leave":      {[]protocol.Operation{write(protocol.OpSet, big, "x"), armed}, protocol.Transaction{Operations: []protocol.Operation{armed}}, false, true},
		"move and overwrite": {[]protocol.Operation{write(protocol.OpSet, big, "x")}, protocol.Transaction{Operations: []protocol.Operation{deletion("x"), write(protocol.OpSet, big, "y"), write(protocol.OpSet, big, "x")}}, false, false},
		"put and overwrite":  {[]protocol.Operation{write(protocol.OpSet, object("a"), "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpPut, object("b"), "x"), write(protocol.OpSet, big, "x", "a")}}, false, false},
		"two merges":         {[]protocol.Operation{write(protocol.OpSet, big, "x")}, protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, object("a"), "x"), write(protocol.OpSet, object("b"), "x")}}, false, false},
		"shift and overwrite": {[]protocol.Operation{write(protocol.OpSet, tree.ArrayValue(text(0), big), "x")},
			protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpRemoveAt, tree.IntValue(0), "x"), write(protocol.OpSet, big, "x", "1")}}, false, false},
		"removal in the other branch": {[]protocol.Operation{write(protocol.OpSet, big, "x")},
			protocol.Transaction{Operations: []protocol.Operation{deletion("x")}, Else: []protocol.Operation{write(protocol.OpSet, big, "y")}, HasElse: true}, false, false},
		"on-leave with a shorter encoding": {[]protocol.Operation{write(protocol.OpSet, big, "x"), onLeave(x, write(protocol.OpSet, text(5000), "y"))},
			protocol.Transaction{Operations: []protocol.Operation{onLeave(x, write(protocol.OpSet, nulls(4000), "y"))}}, false, false},
		"on-leave of a new item at the same path": {[]protocol.Operation{write(protocol.OpSet, text(1), "x"), armed},
			protocol.Transaction{Operations: []protocol.Operation{deletion("x"), write(protocol.OpSet, text(1), "x"), armed}}, false, false},
		"lease under the key of a create": {[]protocol.Operation{write(protocol.OpSet, big, "q", protocol.CreatedKey(0, 0)), day(), write(protocol.OpSet, text(30), "x")},
			protocol.Transaction{Operations: []protocol.Operation{deletion("x"), write(protocol.OpCreate, text(1), "q"), day()}}, false, false},
	} {
		d := newDriver(t, protocol.KnownLevel)
		d.must(c.setup...)
		if g := d.State().MemoryDelta(c.Transaction); (g.Net <= 0) != c.net || (g.Alone <= 0) != c.alone {
			t.Errorf("%s: %+v", name, g)
		}
	}
}

// lifetimeKinds gives the item at a path each kind of record that has no cascade.
func lifetimeKinds(path tree.Path) map[string][]protocol.Operation {
	item := write(protocol.OpSet, tree.ObjectValue(map[string]tree.Value{"a": {}}), path...)
	return map[string][]protocol.Operation{
		"lease":             {item, day()},
		"keep-while":        {item, {Kind: protocol.OpKeepWhile, Keeper: tree.Path{"owner"}}},
		"ephemeral":         {item, write(protocol.OpEphemeral, tree.IntValue(60_000))},
		"delete-when-empty": {item, {Kind: protocol.OpDeleteWhenEmpty}},
	}
}

func TestRemovalFreesLifetimes(t *testing.T) {
	tier.Long(t)
	const n = 100
	each := func(o func(key string) protocol.Operation) []protocol.Operation {
		return series(n, func(i int) protocol.Operation { return o(strconv.Itoa(n - 1 - i)) })
	}
	for name, removal := range map[string][]protocol.Operation{
		"each item":       each(func(key string) protocol.Operation { return deletion("p", "items", key) }),
		"each element":    each(func(key string) protocol.Operation { return write(protocol.OpRemoveAt, tree.IntValue(0), "p", "items") }),
		"parent":          {deletion("p")},
		"put":             {write(protocol.OpPut, tree.ObjectValue(nil), "p")},
		"set of a leaf":   {write(protocol.OpSet, tree.Value{}, "p", "items")},
		"nested array":    {write(protocol.OpSet, tree.ObjectValue(map[string]tree.Value{"items": nulls(0)}), "p")},
		"set of the root": {write(protocol.OpSet, tree.ObjectValue(map[string]tree.Value{"p": {}}))},
		"expiry":          {write(protocol.OpExpire, tree.IntValue(1), "p")},
		"on-leave":        {onLeave(tree.Path{"trigger"}, deletion("p")), deletion("trigger")},
	} {
		for kind := range lifetimeKinds(nil) {
			d := newDriver(t, protocol.ProtectLevel-1) // elements can still get lifetimes
			d.must(write(protocol.OpSet, tree.Value{}, "owner"), write(protocol.OpSet, tree.Value{}, "trigger"), write(protocol.OpSet, nulls(n), "p", "items"))
			for i := range n {
				d.must(lifetimeKinds(tree.Path{"p", "items", strconv.Itoa(i)})[kind]...)
			}
			d.step(protocol.EncodeRaise(protocol.KnownLevel))
			d.must(removal...)
			d.drain()
			d.send(protocol.EncodeTick(5))
			d.drain()
			if records, _ := d.State().Lives.Get(atRecords); records.Len() > 0 || d.State().Memory() > 4000 {
				t.Errorf("%s, %s: %d records and %d bytes are left", kind, name, records.Len(), d.State().Memory())
			}
		}
	}
}

// longPath returns a path whose record is costly, so that a few exceed a cleanup budget.
func longPath(top string, i int) tree.Path {
	return append(slices.Insert(slices.Repeat(tree.Path{strings.Repeat("k", tree.MaxKeyBytes)}, 30), 0, top), strconv.Itoa(i))
}

func TestTicksFinishTheSweepsOfLargeRemovals(t *testing.T) {
	tier.Long(t)
	d := newDriver(t, protocol.KnownLevel)
	d.must(write(protocol.OpSet, tree.Value{}, "owner"))
	for i := range 300 {
		d.must(lifetimeKinds(longPath("a", i))["keep-while"]...)
		d.must(lifetimeKinds(longPath("b", i))["keep-while"]...)
	}
	d.must(deletion("a"))
	d.must(deletion("b")) // the sweep has already passed some of these
	if wait, needed := d.State().NextTick(); !needed || wait > 0 {
		t.Fatal("no sweep is pending")
	}
	d.Machine = restored(t, persist(t, d.Machine))
	d.drain()
	if d.State().Memory() > 4000 {
		t.Errorf("%d bytes are left", d.State().Memory())
	}
}

func TestRaiseFreesTheGarbageOfEarlierLevels(t *testing.T) {
	for kind := range lifetimeKinds(nil) {
		d := newDriver(t, protocol.RemovalLevel-1)
		d.must(write(protocol.OpSet, tree.Value{}, "owner"))
		for i := range 200 {
			d.must(lifetimeKinds(tree.Path{"items", strconv.Itoa(i)})[kind]...)
		}
		d.must(deletion("items"))
		if s := d.State(); s.Memory() < 100_000 || s.garbage() > s.Memory() || s.garbage() < s.Memory()*8/10 {
			t.Errorf("%s: %d of %d bytes count as garbage", kind, s.garbage(), s.Memory())
		}
		d.send(protocol.EncodeRaise(protocol.RemovalLevel))
		d.drain()
		if d.State().Memory() > 4000 || d.State().garbage() > 0 {
			t.Errorf("%s: %d bytes are left", kind, d.State().Memory())
		}
	}
}

func TestRemovalFreesCursorsOnlyIfThereAreMany(t *testing.T) {
	for _, removal := range [][]protocol.Operation{{deletion("c")}, series(20, func(i int) protocol.Operation { return deletion(longPath("c", i)...) })} {
		d := newDriver(t, protocol.KnownLevel)
		register := func(path tree.Path) {
			d.must(write(protocol.OpSet, tree.IntValue(1), path...), protocol.Operation{Kind: protocol.OpHoldHistory, Path: path})
		}
		register(tree.Path{"kept"})
		d.must(deletion("kept"))
		d.must(write(protocol.OpSet, tree.IntValue(1), "kept"))
		for i := range 20 {
			register(longPath("c", i))
		}
		full := d.State().Memory()
		d.must(removal...)
		if s := d.State(); full < 600_000 || s.Memory() > 80_000 || len(s.Cursors()) != 1 {
			t.Errorf("%d of %d bytes and %d cursors are left", s.Memory(), full, len(s.Cursors()))
		}
	}
}

func TestReadingABackupStopsAtTheMemoryLimit(t *testing.T) {
	a, deep := tree.Path{"a"}, slices.Repeat(tree.Path{"d"}, tree.MaxDepth)
	for name, c := range map[string]struct {
		value tree.Value
		lives []protocol.Operation
		least int64
	}{
		"items":      {nulls(30_000), []protocol.Operation{day("a")}, 5 << 20},
		"links":      {tree.ArrayValue(slices.Repeat([]tree.Value{tree.LinkValue(longPath("a", 0))}, 200)...), nil, 5 << 20},
		"on-leave":   {tree.Value{}, []protocol.Operation{onLeave(a, write(protocol.OpSet, nulls(500_000), "b"))}, 90 << 20},
		"keep-while": {tree.Value{}, []protocol.Operation{{Kind: protocol.OpKeepWhile, Path: a, Keeper: deep}}, 40_000},
	} {
		edit := tree.New().Edit()
		if err := errors.Join(edit.Set(a, c.value), edit.Set(deep, tree.Value{})); err != nil {
			t.Fatal(err)
		}
		backup := Backup{Tree: edit.Tree(), Lives: c.lives}
		var encoded bytes.Buffer
		if err := backup.Encode(&encoded); err != nil {
			t.Fatal(err)
		}
		memory := backup.Memory()
		if memory < c.least {
			t.Errorf("%s: the backup counts as %d bytes", name, memory)
		}
		for limit, want := range map[int64]error{math.MaxInt64: nil, memory: nil, memory - 1: protocol.ErrQuota, c.least / 5: protocol.ErrQuota} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := DecodeBackupWithin(bytes.NewReader(encoded.Bytes()), limit)
			runtime.ReadMemStats(&after)
			if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, want) || limit == c.least/5 && allocated > 4<<20 {
				t.Errorf("%s, limit %d: got %v after allocating %d bytes, want %v", name, limit, err, allocated, want)
			}
		}
	}
}

func TestStoredResultsAreNoLargerThanTheirCommands(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	operations := append(slices.Repeat([]protocol.Operation{deletion("a")}, MaxOperations-1), write(protocol.OpAdd, tree.IntValue(1), "n"))
	command := func(sequence uint64) []byte {
		return applyCommand(protocol.Header{Session: d.session, Sequence: sequence, Floor: 1}, nil, operations)
	}
	const commands = 50
	base := liveHeap()
	for sequence := range uint64(commands) {
		d.send(command(sequence + 1))
	}
	if held, sent := liveHeap()-base, int64(commands*len(command(1))); held > sent {
		t.Errorf("the results of %d bytes of commands take %d", sent, held)
	}
	for _, m := range []*Machine{d.Machine, restored(t, persist(t, d.Machine))} {
		d.Machine = m
		if retry, _ := d.send(command(7)); len(retry.Results) != MaxOperations || retry.Results[MaxOperations-1].Int() != 7 || retry.Revision != 7 {
			t.Errorf("a retry got %d results at revision %d", len(retry.Results), retry.Revision)
		}
	}
}

// docs/limits.md sizes a node for a million such sessions.
func TestMemoryOfALoginSessionIsAsDocumented(t *testing.T) {
	const sessions = 1000
	for want, lease := range map[int64][]protocol.Operation{340: nil, 770: {day()}} {
		d := newDriver(t, protocol.KnownLevel)
		var operations []protocol.Operation
		for i := range sessions {
			user := tree.ObjectValue(map[string]tree.Value{"user": text(12)})
			operations = append(append(operations, write(protocol.OpInsert, user, "sessions", fmt.Sprintf("%064d", i))), lease...)
		}
		d.must(operations...)
		if got := d.State().Memory() / sessions; got < want*98/100 || got > want*102/100 {
			t.Errorf("a session takes %d bytes, want about %d", got, want)
		}
	}
}

// An empty path refers to the item that was written before it, also if a declaration stands between them.
func TestLeaseAfterADeclarationIsPricedForItsItem(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	declare := protocol.Declare{Path: tree.Path{"lock"}, Kind: "mutex", Class: protocol.ClassLive}.Operation()
	d.must(declare, write(protocol.OpInsert, tree.ObjectValue(map[string]tree.Value{"a": {}}), "lock"), day())
	key := string(bytes.Repeat([]byte{'k'}, tree.MaxKeyBytes))
	entry := write(protocol.OpInsert, tree.Value{}, "lock", key, key, key, key, key, key)
	transaction := protocol.Transaction{Operations: []protocol.Operation{entry, declare, day()}}
	body, _ := protocol.EncodeBody(transaction)
	before, delta, bound := d.State().Memory(), d.State().MemoryDelta(transaction), protocol.BodyGrowth(body)
	d.must(transaction.Operations...)
	if grown := d.State().Memory() - before; grown > delta.Net || grown > int64(bound.Values+bound.Lifetimes+bound.Unpacking) {
		t.Errorf("the write added %d bytes; estimated %+v and %+v", grown, delta, bound)
	}
}

// garbage returns the part of State.Memory that belongs to the lifetimes of removed items.
func (s State) garbage() (stale int64) {
	all, _ := s.Lives.Get(atRecords)
	_, listed := listedLeaseMemory(s.Level)
	for _, item := range all.Children() {
		record := decodeLifetime(item)
		if record.isSession() || s.alive(record) {
			continue
		}
		owners, _ := item.Child(fieldOwners)
		stale += tree.Internals.UnpackedMemory(item) + int64(owners.Len())*tree.Internals.EstimateMemory(1, len(record.key)) // in their lists
		if record.ttl > 0 {
			stale += listed
		}
	}
	return stale
}
