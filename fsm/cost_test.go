package fsm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// driver sends commands of one session to a machine.
type driver struct {
	*Machine
	t                        testing.TB
	index, session, sequence uint64
}

func newDriver(t testing.TB, level protocol.Level) *driver {
	d := &driver{Machine: New(nil), t: t, index: 2}
	applied(t, d.Machine, commandLog(1, protocol.EncodeRaise(level)))
	d.session = opened(t, d.Machine, 2)
	return d
}

func (d *driver) encode(t protocol.Transaction) []byte {
	d.sequence++
	return transactionCommand(protocol.Header{Session: d.session, Sequence: d.sequence, Floor: d.sequence}, t)
}

// send applies a command, and returns its result and the bytes that it allocated.
func (d *driver) send(command []byte) (protocol.Answer, int) {
	d.t.Helper()
	d.index++
	log := commandLog(d.index, command)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	answer := applied(d.t, d.Machine, log)[0]
	runtime.ReadMemStats(&after)
	return answer, int(after.TotalAlloc - before.TotalAlloc)
}

func (d *driver) try(operations ...protocol.Operation) (protocol.Answer, int) {
	d.t.Helper()
	return d.send(d.encode(protocol.Transaction{Operations: operations}))
}

// must applies operations that have to succeed, in as many commands as they need.
func (d *driver) must(operations ...protocol.Operation) {
	d.t.Helper()
	for part := range slices.Chunk(operations, 1024) {
		if answer, _ := d.try(part...); answer.Code != protocol.CodeOK {
			d.t.Fatal(answer.Explain(protocol.Transaction{Operations: part}))
		}
	}
}

// drain ticks while work is queued, and returns the most that one tick allocated.
func (d *driver) drain() (peak int) {
	for wait, ok := d.State().NextTick(); ok && wait == 0; wait, ok = d.State().NextTick() {
		_, allocated := d.send(protocol.EncodeTick(1))
		peak = max(peak, allocated)
	}
	return peak
}

func (d *driver) item(path ...string) tree.Item {
	item, _ := d.State().Tree.Get(path)
	return item
}

func series[T any](n int, element func(i int) T) []T {
	list := make([]T, n)
	for i := range list {
		list[i] = element(i)
	}
	return list
}

func word(i int) tree.Value { return tree.StringValue(fmt.Sprintf("word-%06d", i)) }

func nulls(n int) tree.Value { return tree.ArrayValue(make([]tree.Value, n)...) }

// numbered is like nulls, but returns an object, whose children can have lifetimes.
func numbered(n int) tree.Value {
	members := make(map[string]tree.Value, n)
	for i := range n {
		members[strconv.Itoa(i)] = tree.NullValue()
	}
	return tree.ObjectValue(members)
}

func write(kind protocol.OperationKind, value tree.Value, path ...string) protocol.Operation {
	return protocol.Operation{Kind: kind, Path: path, Value: value}
}

func TestOversizedValueIsRejectedBeforeItIsBuilt(t *testing.T) {
	huge := protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSet, tree.ArrayValue(slices.Repeat([]tree.Value{tree.ObjectValue(nil)}, 500_000)...), "a")}}
	if _, err := protocol.EncodeBody(huge); !errors.Is(err, tree.ErrTooLarge) || !strings.Contains(err.Error(), strconv.Itoa(MaxCost)) {
		t.Errorf("EncodeBody: %v, want an error that names the limit", err)
	}
	d := newDriver(t, protocol.KnownLevel)
	answer, allocated := d.send(d.encode(huge))
	if err := answer.Explain(huge); !errors.Is(err, tree.ErrTooLarge) || !strings.Contains(err.Error(), "MaxCost") || allocated > 1<<20 {
		t.Errorf("error %v after allocating %d bytes", err, allocated)
	}
	if !tier.Pick(false, true) {
		return
	}
	old := newDriver(t, 2)
	command := old.encode(huge)
	first, _ := old.send(command)
	old.send(protocol.EncodeRaise(protocol.CostLevel))
	if retry, _ := old.send(command); first.Code != protocol.CodeOK || retry.Code != protocol.CodeOK {
		t.Errorf("code %d at level 2, and %d for the retry at level 3", first.Code, retry.Code)
	}
}

func TestQuotaIsCheckedBeforeTheValueIsBuilt(t *testing.T) {
	const items = 20_000
	value := nulls(items)
	for _, operations := range [][]protocol.Operation{
		{write(protocol.OpSet, value, "q", "new")},
		{write(protocol.OpInsert, value, "q", "new"), write(protocol.OpExpire, tree.IntValue(1))},
		{write(protocol.OpSet, word(0), "other"), write(protocol.OpReplace, value, "q", "list")},
		{write(protocol.OpCreate, value, "q")},
		{write(protocol.OpAppend, value, "q", "list")},
		{write(protocol.OpSet, tree.ObjectValue(map[string]tree.Value{"q": value}))},
	} {
		for _, quota := range []Quota{{Items: 1000}, {Bytes: 1000}} {
			d := newDriver(t, protocol.KnownLevel)
			d.must(write(protocol.OpSet, nulls(3), "q", "list"), write(protocol.OpQuota, quota.Value(), "q"))
			if answer, allocated := d.try(operations...); answer.Code != protocol.CodeQuota || allocated > items*32 {
				t.Errorf("%v under %+v: code %d after allocating %d bytes", operations[0].Kind, quota, answer.Code, allocated)
			}
		}
	}
	d := newDriver(t, protocol.KnownLevel)
	d.must(write(protocol.OpQuota, Quota{Items: items + 1}.Value(), "q"))
	d.must(write(protocol.OpSet, value, "q", "exact"))
	d.must(write(protocol.OpReplace, value, "q", "exact"))
	d.must(write(protocol.OpSet, value, "q", "passing"), write(protocol.OpRemove, tree.Value{}, "q", "passing"))
}

func TestOldLogsReplayAQuotaRejectionWithoutBuilding(t *testing.T) {
	const items = 20_000
	d := newDriver(t, 2)
	d.must(write(protocol.OpSet, nulls(3), "q", "list"), write(protocol.OpQuota, Quota{Items: 1000}.Value()))
	large := write(protocol.OpSet, nulls(items), "q", "new")
	early, allocated := d.try(large)
	late, _ := d.try(large, write(protocol.OpDelete, tree.Value{}, "absent"))
	if early.Code != protocol.CodeQuota || !slices.EqualFunc(early.Results, late.Results, tree.Value.Equal) || allocated > items*32 {
		t.Errorf("results %v after allocating %d bytes, want %v", early.Results, allocated, late.Results)
	}
}

func TestSweepPausesAndFinishes(t *testing.T) {
	tier.Slow(t)
	// Long paths make a few records exhaust the budget.
	base := slices.Repeat(tree.Path{strings.Repeat("b", tree.MaxKeyBytes)}, 8)
	const n = minSweepRecords - 1
	d := newDriver(t, protocol.OrderedLevel-1)
	d.must(write(protocol.OpSet, nulls(n), base...))
	for part := range slices.Chunk(series(n, func(i int) protocol.Operation {
		return write(protocol.OpExpire, tree.IntValue(1000), base.Child(strconv.Itoa(i))...)
	}), 256) {
		d.must(part...)
	}
	records := func() int {
		all, _ := d.State().Lives.Get(atRecords)
		return all.Len()
	}
	d.must(write(protocol.OpRemove, tree.Value{}, base...), write(protocol.OpSet, word(0), "a"), write(protocol.OpExpire, tree.IntValue(1000)))
	if left := records(); left <= 1 || left > n {
		t.Fatalf("%d of %d records are left after the first part of the sweep", left, n+1)
	}
	for i := range 4 {
		d.must(write(protocol.OpSet, word(i), "a"))
	}
	if left := records(); left != 1 {
		t.Errorf("%d records are left, want 1", left)
	}
}

func TestManyUnionsAndDifferencesAreCheap(t *testing.T) {
	const size, operations = 20_000, 2000
	for _, level := range []protocol.Level{0, protocol.KnownLevel} {
		d := newDriver(t, level)
		d.must(write(protocol.OpSet, tree.ArrayValue(series(size, word)...), "set"))
		for _, step := range []struct {
			kind          protocol.OperationKind
			first, length int
		}{{protocol.OpUnion, size, size + operations}, {protocol.OpDifference, 0, size}} {
			answer, allocated := d.try(series(operations, func(i int) protocol.Operation {
				return write(step.kind, tree.ArrayValue(word(step.first+i)), "set")
			})...)
			if answer.Code != protocol.CodeOK || d.item("set").Len() != step.length || allocated > 10<<20 {
				t.Errorf("%v at level %d: code %d, %d elements, %d bytes allocated", step.kind, level, answer.Code, d.item("set").Len(), allocated)
			}
		}
		if _, allocated := d.try(write(protocol.OpUnion, tree.ArrayValue(word(0)), "set")); allocated > 32<<10 || d.State().Changes[0].Bytes() > 1<<10 {
			t.Errorf("one union allocated %d bytes and journaled %d", allocated, d.State().Changes[0].Bytes())
		}
	}
}

// The reference implementation sets the whole array after every operation.
func TestUnionAndDifferenceEqualSettingTheWholeArray(t *testing.T) {
	at := tree.Path{"set"}
	for seed := range uint64(tier.Pick(150, 20_000)) {
		r := rand.New(rand.NewPCG(seed, 1))
		draw := func(limit int) []tree.Value {
			return series(r.IntN(limit), func(int) tree.Value {
				if n := r.IntN(9); n < 6 || seed%2 == 0 {
					return word(n)
				}
				return parseValue(t, []string{`{}`, `[]`, `[1]`, `{"0":1}`, `{"a":[2]}`}[r.IntN(5)])
			})
		}
		d, want, elements := newDriver(t, protocol.Level(seed%uint64(protocol.KnownLevel+1))), tree.New().Edit(), draw(12)
		d.must(write(protocol.OpSet, tree.ArrayValue(elements...), at...))
		for round := range 4 {
			_ = want.Set(at, tree.ArrayValue(elements...))
			if d.State().Tree.Digest() != want.Tree().Digest() {
				t.Fatalf("seed %d, round %d: got %v, want %v with the same metadata", seed, round, d.item(at...).Value(), elements)
			}
			d.must(series(1+r.IntN(4), func(int) protocol.Operation {
				given := draw(3)
				if (round == 1) == (r.IntN(8) == 0) {
					elements = slices.DeleteFunc(elements, func(v tree.Value) bool { return slices.ContainsFunc(given, v.Equal) })
					_ = want.Set(at, tree.ArrayValue(elements...))
					return write(protocol.OpDifference, tree.ArrayValue(given...), at...)
				}
				for _, v := range given {
					if !slices.ContainsFunc(elements, v.Equal) {
						elements = append(elements, v)
					}
				}
				_ = want.Set(at, tree.ArrayValue(elements...))
				return write(protocol.OpUnion, tree.ArrayValue(given...), at...)
			})...)
		}
	}
}

func TestOnlySetOverwritesALeafOnItsPath(t *testing.T) {
	one, list := tree.IntValue(1), tree.ArrayValue(word(1))
	for _, o := range []protocol.Operation{
		write(protocol.OpInsert, one, "hosts", "db", "port"), write(protocol.OpInsert, one, "hosts", "db", "a", "b"),
		write(protocol.OpCreate, one, "hosts", "db"), write(protocol.OpCreate, one, "hosts", "db", "a"),
		write(protocol.OpAdd, one, "hosts", "db", "n"), write(protocol.OpMin, one, "hosts", "db", "n"), write(protocol.OpMax, one, "hosts", "db", "n"),
		write(protocol.OpAppend, one, "hosts", "db", "l"), write(protocol.OpUnion, list, "hosts", "db", "l"), write(protocol.OpSet, one, "hosts", "db", "port"),
	} {
		for _, level := range []protocol.Level{2, 3} {
			d := newDriver(t, level)
			d.must(write(protocol.OpSet, word(0), "hosts", "db"))
			want := protocol.CodeOK
			if level == 3 && o.Kind != protocol.OpSet {
				want = protocol.CodeWrongKind
			}
			if answer, _ := d.try(o); answer.Code != want || d.item("hosts", "db").IsLeaf() != (want != protocol.CodeOK) {
				t.Errorf("%v %v at level %d: code %d, leaving %v", o.Kind, o.Path, level, answer.Code, d.item("hosts").Value())
			}
		}
	}
}

func TestOnLeaveOperationsCannotBypassAQuota(t *testing.T) {
	d := newDriver(t, protocol.KnownLevel)
	d.must(write(protocol.OpQuota, Quota{Bytes: 100}.Value(), "q"))
	note := write(protocol.OpCreate, tree.BytesValue(make([]byte, 20<<10)), "q")
	for range 10 {
		d.must(write(protocol.OpSet, word(0), "a"), protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{note}})
		d.must(write(protocol.OpRemove, tree.Value{}, "a"))
	}
	if notes := d.item("q").Len(); notes != 3 {
		t.Errorf("%d notes of 20 KiB, want the 3 that fit into the margin", notes)
	}
}

func TestLargeCleanupsPauseAndFinish(t *testing.T) {
	// In the fast tier, a long path makes a few owners exhaust the budget.
	few, many := tier.Pick(150, 30_000), tier.Pick(maxCascadeSteps+1, 30_000)
	owners, dependent := slices.Repeat(tree.Path{strings.Repeat("o", tier.Pick(tree.MaxKeyBytes, 1))}, tier.Pick(12, 1)), tree.Path{"kept"}
	keep := func(item, owner tree.Path) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpKeepWhile, Path: item, Keeper: owner}
	}
	for name, test := range map[string]struct {
		n    int
		link func(key string) protocol.Operation
		end  protocol.Operation
		// left is the number of dependents that must survive.
		left int
	}{
		"many owners": {few, func(key string) protocol.Operation { return keep(dependent.Child(key), owners.Child(key)) },
			write(protocol.OpReplace, nulls(1), owners...), 1},
		"many dependents": {many, func(key string) protocol.Operation { return keep(dependent.Child(key), tree.Path{"owner"}) },
			write(protocol.OpRemove, tree.Value{}, "owner"), 0},
		"owners of one item": {few, func(key string) protocol.Operation { return keep(dependent, owners.Child(key)) },
			write(protocol.OpPersist, tree.Value{}, dependent...), few},
		"leases": {few, func(key string) protocol.Operation {
			return write(protocol.OpExpire, tree.IntValue(1), dependent.Child(key)...)
		},
			write(protocol.OpSet, word(0), "other"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, protocol.KnownLevel)
			d.must(write(protocol.OpSet, word(0), "owner"), write(protocol.OpSet, numbered(test.n), owners...), write(protocol.OpSet, numbered(test.n), dependent...))
			d.must(series(test.n, func(i int) protocol.Operation { return test.link(strconv.Itoa(i)) })...)
			answer, allocated := d.try(test.end)
			if wait, ok := d.State().NextTick(); answer.Code != protocol.CodeOK || !ok || wait > 0 {
				t.Fatalf("code %d; work is queued: %t", answer.Code, ok)
			}
			replica := &driver{Machine: restored(t, persist(t, d.Machine)), t: t, index: d.index}
			for _, m := range []*driver{d, replica} {
				allocated = max(allocated, m.drain())
				m.send(protocol.EncodeTick(10))
				allocated = max(allocated, m.drain())
			}
			records, _ := d.State().Lives.Get(atRecords)
			if d.item("kept").Len() != test.left || records.Len() > 2 || allocated > 3*maxCleanup {
				t.Errorf("%d dependents and %d records are left; one command allocated %d bytes", d.item("kept").Len(), records.Len(), allocated)
			}
			if replica.State().Lives.Digest() != d.State().Lives.Digest() || replica.State().Tree.Digest() != d.State().Tree.Digest() {
				t.Error("a replica that started from a snapshot differs")
			}
		})
	}
}

func TestJournalOfABatchIsBounded(t *testing.T) {
	// Each difference moves 4 MiB, although the command has a few bytes.
	text := strings.Repeat("x", tree.MaxValueBytes)
	d := newDriver(t, protocol.KnownLevel)
	d.must(write(protocol.OpSet, tree.ArrayValue(series(40, word)...), "list"))
	for i := range 4 {
		d.must(write(protocol.OpAppend, tree.StringValue(text[i:]), "list"))
	}
	difference := func(i int) []byte {
		return d.encode(protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpDifference, tree.ArrayValue(word(i)), "list")}})
	}
	var published []int
	d.publish = func(s State) { published = append(published, len(s.Changes)) }
	d.ApplyBatch(series(10, func(i int) *raft.Log { return commandLog(uint64(100+i), difference(i)) }))
	d.Apply(commandLog(110, series(20, func(i int) []byte { return difference(10 + i) })...))
	if !slices.Equal(published, []int{4, 4, 2, 0}) || d.item("list").Len() != 14 {
		t.Errorf("published %v changes and left %d elements", published, d.item("list").Len())
	}
}

func TestMeterDoesNotWrapAt32Bits(t *testing.T) {
	m := meter{enforced: true}
	for range 1 << 32 / MaxCost {
		m.charge(MaxCost)
	}
	if m.spend(0) == nil {
		t.Errorf("a cost of 1<<32 is within the limit; the meter has %d", m.spent)
	}
}
