package fsm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// memoryWorkload draws transactions whose paths collide often.
type memoryWorkload struct{ *rand.Rand }

func (w memoryWorkload) key() string {
	return []string{"a", "b", "0", "1", strings.Repeat("k", 700)}[w.IntN(5)]
}

func (w memoryWorkload) path() tree.Path {
	return series(1+w.IntN(3), func(int) string { return w.key() })
}

func (w memoryWorkload) value(depth int) tree.Value {
	switch w.IntN(4 + 3*min(depth, 1)) {
	case 0:
		return tree.IntValue(w.Int64N(2))
	case 1:
		return text(w.IntN(3) * 2000)
	case 2:
		return tree.LinkValue(w.path()[1:])
	case 3:
		return tree.Value{}
	case 4, 5:
		return tree.ArrayValue(series(w.IntN(12), func(int) tree.Value { return w.value(depth - 1) })...)
	}
	return tree.ObjectValue(map[string]tree.Value{w.key(): w.value(depth - 1), w.key(): w.value(depth - 1)})
}

func (w memoryWorkload) operation(nested bool) protocol.Operation {
	for {
		o := protocol.Operation{Kind: protocol.OpSet + protocol.OperationKind(w.IntN(int(protocol.OpHoldHistory))), Path: w.path(), Value: w.value(2)}
		if o.Kind == protocol.OpSettings || nested && !o.Kind.AllowedOnLeave() {
			continue
		}
		switch o.Kind {
		case protocol.OpExpire, protocol.OpEphemeral:
			o.Value = tree.IntValue(1 + w.Int64N(100))
		case protocol.OpRemoveAt:
			o.Value = tree.IntValue(w.Int64N(2))
		case protocol.OpQuota:
			o.Value = Quota{Items: w.Uint64N(2) << 30, Bytes: w.Uint64N(2) << 30}.Value()
		case protocol.OpKeepWhile:
			o.Keeper = w.path()[:1]
		case protocol.OpOnLeave:
			o.Leave = w.operations(true)
		}
		if o.Validate() == nil {
			return o
		}
	}
}

func (w memoryWorkload) operations(nested bool) []protocol.Operation {
	operations := series(1+w.IntN(3), func(int) protocol.Operation { return w.operation(nested) })
	for i := 1; i < len(operations); i++ {
		if o := &operations[i]; o.Kind.SetsLifetime() && w.IntN(3) > 0 {
			o.Path = nil
		}
	}
	return operations
}

func (w memoryWorkload) transaction() protocol.Transaction {
	t := protocol.Transaction{Operations: w.operations(false)}
	if w.IntN(4) == 0 {
		t.Conditions, t.Else, t.HasElse = []protocol.Condition{{Kind: protocol.CondMissing, Path: w.path()}}, w.operations(false), true
	}
	return t
}

// uncharged returns the memory that admission ignores: the top-level keys of the internal trees.
func uncharged(s State) int64 {
	keys := s.Settings.Root().Len()
	for name := range s.Lives.Root().Children() {
		if !slices.Contains([]string{indexNew, indexNext, indexSweeps, indexSwept}, name) { // these come and go, and never count
			keys++
		}
	}
	return int64(keys) * protocol.FieldMemory
}

// Transactions are estimated in groups against one state, as those in flight are, and then applied in
// another order between ticks. Sizes are rounded, which the comparisons allow for. The seeds take turns
// among the memory models and the layouts of lifetimes.
func TestAdmissionNeverChargesLessThanTheGrowth(t *testing.T) {
	tier.Long(t)
	const rounding = 32
	succeeded := map[protocol.OperationKind]bool{}
	for seed := range uint64(tier.Pick(6, 200)) {
		w, d := memoryWorkload{rand.New(rand.NewPCG(seed, 1))}, newDriver(t, []protocol.Level{3, 4, protocol.MinLevel, protocol.KnownLevel}[seed%4])
		model := []protocol.MemoryModel{protocol.OwnModel, 0, protocol.NarrowModel}[seed%3]
		apply := func(command []byte) (protocol.Answer, int64) {
			before := d.State()
			d.index++
			answer := applied(t, d.Machine, commandLog(d.index, command))[0]
			return answer, d.State().MemoryUnder(model) - before.MemoryUnder(model) - (uncharged(d.State()) - uncharged(before))
		}
		for round := range 400 {
			group := series(1+w.IntN(3), func(int) protocol.Transaction { return w.transaction() })
			deltas := series(len(group), func(i int) MemoryDelta { return d.State().memoryDeltaUnder(model, group[i]) })
			net, total := int64(0), int64(0)
			for n, i := range w.Perm(len(group)) {
				g, command := deltas[i], d.encode(group[i])
				answer, grown := apply(command)
				net, total = net+g.Net+rounding, total+grown
				bound := protocol.CommandGrowth(command)
				if g.Alone > g.Net || g.Net > g.Gross || grown > g.Gross+rounding || total > net || n == 0 && grown > g.Alone+rounding ||
					grown > int64(bound.Values+bound.Lifetimes+bound.Unpacking) || g.Gross-g.Unpacking > int64(bound.Values+bound.Lifetimes) {
					t.Fatalf("seed %d, round %d: transaction %d added %d bytes, and the group %d; estimated %+v, %+v and %d for the group\n%.3000v",
						seed, round, n, grown, total, g, bound, net, strings.ReplaceAll(fmt.Sprint(group[i]), strings.Repeat("k", 700), "K"))
				}
				for _, o := range group[i].Operations {
					succeeded[o.Kind] = succeeded[o.Kind] || answer.Code == protocol.CodeOK && !answer.Else
				}
				if w.IntN(2) == 0 {
					_, grown = apply(protocol.EncodeTick(w.Uint64N(10)))
					if grown > rounding {
						t.Fatalf("seed %d, round %d: a tick added %d bytes", seed, round, grown)
					}
					total += grown
				}
			}
			if s := d.State(); s.implied != s.measureImplied() || s.Level >= protocol.RemovalLevel && s.garbage() > 0 {
				t.Fatalf("seed %d, round %d: counted %+v, measured %+v; %d bytes of garbage", seed, round, s.implied, s.measureImplied(), s.garbage())
			}
			if round%40 == 0 {
				checkCopies(t, d)
			}
		}
	}
	for kind := protocol.OpSet; kind <= protocol.OpHoldHistory; kind++ {
		if !succeeded[kind] && kind != protocol.OpSettings {
			t.Errorf("no %v was applied", kind)
		}
	}
}

// checkCopies checks the memory of the state after a snapshot, and after restoring a backup of it.
func checkCopies(t *testing.T, d *driver) {
	t.Helper()
	s := d.State()
	replica := &driver{Machine: restored(t, persist(t, d.Machine)), t: t, index: d.index, session: d.session, sequence: d.sequence}
	backup := Backup{Tree: s.Tree, Lives: s.Lasting()}
	// Backup.Memory counts the lifetimes in the layout of OrderedLevel, which can take more than the earlier one.
	copied := restoredMemory(s.Level, backup, nil, noSettings, math.MaxInt64)
	if replica.State().Memory() != s.Memory() || copied > s.Memory()+protocol.FieldMemory {
		t.Fatalf("the state has %d bytes, its snapshot %d and its backup %d", s.Memory(), replica.State().Memory(), copied)
	}
	for _, b := range []Backup{backup, {Tree: tree.New()}} {
		var encoded strings.Builder
		if err := b.Encode(&encoded); err != nil {
			t.Fatal(err)
		}
		estimate, parts := replica.State().RestoredMemory(b, math.MaxInt64), protocol.Parts{Restore: 1}
		send := func(kind protocol.Kind, body []byte) {
			replica.sequence++
			if answer, _ := replica.send(protocol.AppendCommand(nil, kind, protocol.Header{Session: replica.session, Sequence: replica.sequence, Floor: replica.sequence}, body)); answer.Code != protocol.CodeOK {
				t.Fatal(answer.Code.Err())
			}
		}
		for part := range slices.Chunk([]byte(encoded.String()), protocol.MaxPartBytes) {
			body, _ := protocol.EncodePart(protocol.Part{Restore: 1, Number: parts.Count, Bytes: part})
			send(protocol.KindStage, body)
			parts.Count++
		}
		body, _ := protocol.EncodeRestoreAt(parts, protocol.RestorePoint{}, nil)
		send(protocol.KindRestoreAt, body)
		if after := replica.State(); after.Memory() > estimate+uncharged(after) || after.implied != after.measureImplied() {
			t.Fatalf("restored %d bytes, estimated %d; counted %+v, measured %+v", after.Memory(), estimate, after.implied, after.measureImplied())
		}
	}
}

// Replicas group entries differently, and a rejected command must leave nothing in the draft.
func TestRemovalsDoNotDependOnBatching(t *testing.T) {
	w := memoryWorkload{rand.New(rand.NewPCG(1, 2))}
	single, batched := newDriver(t, 3), newDriver(t, 3)
	for round := range 100 {
		commands := series(20, func(int) []byte { return single.encode(w.transaction()) })
		commands = append(commands, protocol.EncodeTick(5))
		if round == 20 {
			commands = slices.Insert(commands, 10, protocol.EncodeRaise(protocol.KnownLevel))
		}
		for _, command := range commands {
			single.index++
			applied(t, single.Machine, commandLog(single.index, command))
		}
		applied(t, batched.Machine, commandLog(single.index, commands...))
		if a, b := single.State(), batched.State(); a.Lives.Digest() != b.Lives.Digest() || a.Settings.Digest() != b.Settings.Digest() || a.Memory() != b.Memory() {
			t.Fatalf("the replicas differ after round %d", round)
		}
	}
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its content for one more cycle
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// shapes returns, for each kind of data, the operations that store one more piece at path.
func (w memoryWorkload) shapes() []func(path tree.Path) []protocol.Operation {
	set := func(value func() tree.Value, more ...protocol.Operation) func(tree.Path) []protocol.Operation {
		return func(path tree.Path) []protocol.Operation {
			return append([]protocol.Operation{write(protocol.OpSet, value(), path...)}, more...)
		}
	}
	small := func() tree.Value { return text(w.IntN(40)) }
	deep := func(path tree.Path) tree.Path { return append(path, slices.Repeat(tree.Path{"d"}, w.IntN(60))...) }
	return []func(tree.Path) []protocol.Operation{
		set(small),
		set(func() tree.Value { return text(w.IntN(70_000)) }),
		set(func() tree.Value { return nulls(w.IntN(500)) }),
		set(func() tree.Value { return w.value(3) }),
		set(func() tree.Value { return tree.LinkValue(deep(nil)) }),
		set(func() tree.Value { return tree.LinkValue(longPath("a", 0)[:w.IntN(30)]) }),
		set(small, day()),
		set(small, write(protocol.OpEphemeral, tree.IntValue(MaxLease))),
		set(small, protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"owner"}}),
		func(path tree.Path) []protocol.Operation { return set(small)(deep(path)) },
		func(path tree.Path) []protocol.Operation {
			return []protocol.Operation{write(protocol.OpSet, tree.ObjectValue(map[string]tree.Value{"a": {}}), deep(path)...), {Kind: protocol.OpDeleteWhenEmpty}}
		},
		func(path tree.Path) []protocol.Operation {
			return set(small, onLeave(nil, write(protocol.OpSet, nulls(w.IntN(500)), "built", path[1], path[2])))(path)
		},
		func(path tree.Path) []protocol.Operation {
			return set(small, onLeave(nil, write(protocol.OpCreate, w.value(2), "built")))(deep(path))
		},
		func(path tree.Path) []protocol.Operation {
			return []protocol.Operation{write(protocol.OpQuota, Quota{Items: 1 << 30}.Value(), append(deep(path[1:]), "q")...)}
		},
		func(path tree.Path) []protocol.Operation {
			path = append(longPath("items", 0), path[2])
			return []protocol.Operation{write(protocol.OpSet, tree.IntValue(1), path...), {Kind: protocol.OpHoldHistory, Path: path}}
		},
	}
}

// The first seeds store one kind of data each, and the others a random mix. An estimate that is too low
// endangers the node. One that is too high only wastes memory, and is expected while on-leave operations
// have yet to run, and for lifetimes, which count as unpacked.
func TestEstimateFollowsTheHeap(t *testing.T) {
	tier.Slow(t)
	const noise = 128 << 10
	// All members must reach the same estimate, so it assumes 64-bit pointers on every platform.
	const excess = 2 * 64 / strconv.IntSize
	kinds, target := len(memoryWorkload{}.shapes()), int64(16<<20)
	for seed := range kinds + 30 {
		w := memoryWorkload{rand.New(rand.NewPCG(uint64(seed), 3))}
		shapes := w.shapes()
		if seed < kinds {
			shapes = shapes[seed : seed+1]
		} else {
			shapes = series(4, func(int) func(tree.Path) []protocol.Operation { return shapes[w.IntN(kinds)] })
		}
		base, d := liveHeap(), newDriver(t, protocol.KnownLevel)
		check := func(stage string) {
			d.drain()
			d.must(deletion("missing")) // the last state retains its changes
			s := d.State()
			heap := max(liveHeap()-base, 0)
			t.Logf("seed %d, %s: heap %d, estimate %d, ratio %.2f", seed, stage, heap, s.Memory(), float64(heap)/float64(s.Memory()))
			reserved := treeMemory(protocol.OwnModel, s.Tree, s.implied.onLeave) - s.Tree.Root().Memory() + tree.Internals.UnpackedMemory(s.Lives.Root()) - s.Lives.Root().Memory()
			if heap > s.Memory()*3/2+noise || s.Memory()-reserved > excess*heap+noise {
				t.Errorf("seed %d, %s: the heap has %d bytes, the estimate is %d", seed, stage, heap, s.Memory())
			}
		}
		d.must(write(protocol.OpSet, tree.Value{}, "owner"))
		for i := 0; d.State().Memory() < target && d.State().implied.quotas < 8<<20; {
			var operations []protocol.Operation
			for end := i + 10; i < end; i++ {
				operations = append(operations, shapes[w.IntN(len(shapes))](tree.Path{"items", strconv.Itoa(i % 2), strconv.Itoa(i)})...)
			}
			d.index++
			if answer := applied(t, d.Machine, commandLog(d.index, d.encode(protocol.Transaction{Operations: operations})))[0]; answer.Code != protocol.CodeOK {
				t.Fatal(answer.Explain(protocol.Transaction{Operations: operations}))
			}
		}
		check("filled")
		d.Machine = restored(t, persist(t, d.Machine))
		check("restarted")
		d.must(deletion("items", "0"))
		check("half removed")
		d.must(deletion("items"))
		check("removed")
	}
}
