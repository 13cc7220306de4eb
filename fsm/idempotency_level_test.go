package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// keyView is all that a state's methods report about a set of keys.
type keyView struct {
	memory       int64
	stored, lost []bool
}

func viewKeys(s State, keys []protocol.Key) keyView {
	v := keyView{memory: s.KeyMemory()}
	for i, key := range keys {
		key.Earliest = 1 + s.Tree.Revision()*uint64(i%4)/3
		v.stored, v.lost = append(v.stored, s.HasKey(key)), append(v.lost, s.KeyMayBeLost(key))
	}
	return v
}

// One machine stays at level 7. The other is raised at a random entry, and now and then continues from a snapshot.
func TestInlineKeysBehaveAsSplitKeys(t *testing.T) {
	tier.Long(t)
	codes := map[protocol.Code]int{}
	for seed := range uint64(tier.Pick(8, 200)) {
		plan, random := newKeyedPlan(t, seed, 1000), rand.New(rand.NewPCG(seed, 1))
		split, inline, raiseAt := New(nil), New(nil), random.IntN(600)*int(seed/4%2)
		var states []State
		var views []keyView
		for i, log := range plan.logs(protocol.InlineKeyLevel - 1) {
			want, got := applied(t, split, log), applied(t, inline, log)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, entry %d: got %+v, want %+v", seed, i, got, want)
			}
			codes[got[0].Code]++
			if i == raiseAt {
				applied(t, inline, commandLog(log.Index, protocol.EncodeRaise(protocol.InlineKeyLevel)))
			}
			if random.IntN(200) == 0 {
				inline = restored(t, persist(t, inline))
			}
			if got, want := inline.State().KeyMemory(), split.State().KeyMemory(); got != want {
				t.Fatalf("seed %d, entry %d: the keys take %d bytes, want %d", seed, i, got, want)
			}
			if i%10 == 0 {
				states, views = append(states, inline.State()), append(views, viewKeys(split.State(), plan.keys))
				if !reflect.DeepEqual(viewKeys(inline.State(), plan.keys), views[len(views)-1]) {
					t.Fatalf("seed %d, entry %d: the levels have different keys", seed, i)
				}
			}
		}
		// Meanwhile the index has lost many keys of these states, and has got some of their IDs again.
		for i, s := range states {
			literal := State{Tree: s.Tree, Lives: s.Lives, Settings: s.Settings}
			if !reflect.DeepEqual(viewKeys(s, plan.keys), views[i]) || i%10 == 0 && !reflect.DeepEqual(viewKeys(literal, plan.keys), views[i]) {
				t.Fatalf("seed %d: the keys of the state after entry %d have changed", seed, s.Index)
			}
		}
		if inline.State().Tree.Digest() != split.State().Tree.Digest() {
			t.Errorf("seed %d: the trees differ", seed)
		}
	}
	for _, code := range []protocol.Code{protocol.CodeOK, protocol.CodeNotFound, protocol.CodeAnswered, protocol.CodeKeyReused} {
		if codes[code] < 100 {
			t.Errorf("outcome %v: seen %d times, want at least 100", code.Err(), codes[code])
		}
	}
}

func TestInlineKeysReplayDeterministically(t *testing.T) {
	for seed := range uint64(tier.Pick(4, 40)) {
		logs := newKeyedPlan(t, seed, 800).logs(protocol.InlineKeyLevel - 1)
		logs[200] = commandLog(logs[200].Index, protocol.EncodeRaise(protocol.InlineKeyLevel))
		want := replay(t, New(nil), logs, 0)
		for _, size := range []int{1, 7} {
			replay(t, New(nil), logs, size).mustEqual(t, want, fmt.Sprintf("seed %d in batches of %d", seed, size))
		}
		for _, prefix := range []int{200, 201, 230, 600} {
			throughSnapshot(t, logs, prefix).mustEqual(t, want, fmt.Sprintf("seed %d with a snapshot after %d entries", seed, prefix))
		}
	}
}

func TestKeysFromBeforeTheRaiseStayValidAndAreForgottenFirst(t *testing.T) {
	r := newReplica(t, protocol.InlineKeyLevel-1)
	var first []protocol.Answer
	for id := range 40 {
		if id == 20 {
			r.run(protocol.EncodeRaise(protocol.InlineKeyLevel))
		}
		first = append(first, r.write(testKey(0, id), increment))
	}
	restore := func() {
		for _, command := range []struct {
			kind protocol.Kind
			body func() ([]byte, error)
		}{
			{protocol.KindStage, func() ([]byte, error) {
				return protocol.EncodePart(protocol.Part{Restore: 7, Bytes: encodeBackup(t, Backup{Tree: r.State().Tree})})
			}},
			{protocol.KindRestoreAt, func() ([]byte, error) {
				return protocol.EncodeRestoreAt(protocol.Parts{Restore: 7, Count: 1}, protocol.RestorePoint{}, nil)
			}},
		} {
			body, err := command.body()
			sequence := r.State().Index
			if got := r.run(protocol.AppendCommand(nil, command.kind, protocol.Header{Session: r.session, Sequence: sequence, Floor: sequence}, body)); err != nil || got.Code != protocol.CodeOK {
				t.Fatalf("%v: %v, %+v", command.kind, err, got)
			}
		}
	}
	for step, event := range []func(){func() {}, r.reopen, restore, r.reopen} {
		event()
		for id, want := range first {
			if got := r.write(testKey(0, id), increment); !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d, key %d: got %+v, want %+v", step, id, got, want)
			}
		}
	}
	if n, _ := r.State().Tree.Get(increment.Path); n.Value().Int() != 40 {
		t.Errorf("40 writes were applied %v times", n.Value())
	}
	for id := 40; r.State().HasKey(*testKey(0, 39)); id++ {
		r.write(testKey(0, id), increment)
		for older := range id {
			if s := r.State(); s.HasKey(*testKey(0, older)) && !s.HasKey(*testKey(0, older+1)) {
				t.Fatalf("key %d was discarded before key %d", older+1, older)
			}
		}
	}
	if group, _ := r.State().Lives.Get(atKeys.Child("c0")); has(group, keyIDs) {
		t.Errorf("split keys are left: %v", group.Value())
	}
}

// Snapshots contain the keys verbatim, so their layout is part of the format.
func TestKeyLayouts(t *testing.T) {
	r := newReplica(t, protocol.InlineKeyLevel-1)
	r.write(&protocol.Key{Caller: 65, ID: keyID{0xa1}, Request: [16]byte{0xb1}, Earliest: math.MaxUint64, Capacity: 1 << 20}, set(t, "a", "1"))
	r.run(protocol.EncodeRaise(protocol.InlineKeyLevel))
	r.write(&protocol.Key{Caller: 1, ID: keyID{0xa2}, Request: [16]byte{0xb2}, Earliest: math.MaxUint64, Capacity: 1 << 20}, set(t, "a", "2"))
	group, _ := r.State().Lives.Get(atKeys.Child("c1"))
	var got []string
	for name, list := range group.Children() {
		for key, entry := range list.Children() {
			got = append(got, fmt.Sprintf("%s.%s %s%x", name, key, entry.Value().Str(), entry.Value().Bytes()))
		}
	}
	zeros := strings.Repeat("00", 15)
	want := []string{
		"ids.a1" + zeros + " b1" + zeros + "000001000000",
		"order.1 a1" + zeros,
		"order.2 a2" + zeros + "b2" + zeros + "000002000000",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// keyedWriter applies batches of writes with new keys.
type keyedWriter struct {
	*Machine
	session, written uint64
	callers          uint64
	capacity         uint64
}

func newKeyedWriter(t testing.TB, level protocol.Level, callers, capacity uint64) *keyedWriter {
	w := &keyedWriter{Machine: New(nil), callers: callers, capacity: capacity}
	applied(t, w.Machine, commandLog(1, protocol.EncodeRaise(level)))
	w.session = opened(t, w.Machine, 2)
	return w
}

func (w *keyedWriter) key(n uint64) protocol.Key {
	sum := sha256.Sum256(fmt.Append(nil, n))
	return protocol.Key{Caller: uint8(n % w.callers), ID: keyID(sum[:]), Earliest: math.MaxUint64, Capacity: w.capacity}
}

// next returns an entry with the given number of writes.
func (w *keyedWriter) next(writes int) *raft.Log {
	var commands [][]byte
	for range writes {
		w.written++
		body, _ := protocol.AppendKey(protocol.AppendBody(nil, protocol.Transaction{Operations: []protocol.Operation{increment}}), w.key(w.written)) // it is short
		commands = append(commands, protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: w.session, Sequence: w.written, Floor: w.written}, body))
	}
	return commandLog(w.State().Index+1, commands...)
}

func TestFailedBatchLeavesTheKeysOfTheLastState(t *testing.T) {
	w := newKeyedWriter(t, protocol.InlineKeyLevel, 1, 8<<10)
	applied(t, w.Machine, w.next(10))
	snapshot, displacing := persist(t, w.Machine), w.next(50)
	w.OnFailedCondition(func(protocol.Condition) { panic("a bug") })
	failing := applyCommand(protocol.Header{Session: w.session, Sequence: 100, Floor: 100}, []protocol.Condition{{Kind: protocol.CondExists, Path: tree.Path{"missing"}}}, []protocol.Operation{increment})
	w.ApplyBatch([]*raft.Log{displacing, commandLog(displacing.Index+1, failing)})
	stopped := w.State()
	if stopped.Err == nil {
		t.Fatal("the batch has not failed")
	}
	if err := w.Restore(nopCloser(snapshot)); err != nil {
		t.Fatal(err)
	}
	if last := applied(t, w.Machine, displacing)[49]; last.Results[0].Int() != 60 {
		t.Errorf("after the snapshot, the last write of the failed batch got %+v", last)
	}
	for n := uint64(1); n <= w.written; n++ {
		if got := stopped.HasKey(w.key(n)); got != (n <= 10) {
			t.Errorf("key %d: HasKey is %t", n, got)
		}
	}
}

func TestReadersFindKeysWhileTheyAreDisplaced(t *testing.T) {
	w := newKeyedWriter(t, protocol.InlineKeyLevel, 2, 8<<10)
	var readers sync.WaitGroup
	defer readers.Wait()
	for range 100 {
		applied(t, w.Machine, w.next(8))
		s, newest := w.State(), w.written
		readers.Go(func() {
			for range 50 {
				if !s.HasKey(w.key(newest)) || s.HasKey(w.key(newest+1)) {
					t.Errorf("the state whose newest key is %d has other keys", newest)
					return
				}
				runtime.Gosched()
			}
		})
	}
}

func TestKeyMemoryCoversTheHeap(t *testing.T) {
	tier.Long(t)
	const capacity, slack = 2 << 20, 24 << 10
	for _, callers := range []uint64{1, protocol.KeyCallers} {
		base, w := liveHeap(), newKeyedWriter(t, protocol.InlineKeyLevel, callers, capacity)
		check := func(when string) {
			heap, counted := liveHeap()-base, w.State().KeyMemory()
			t.Logf("%d callers, %s: %d bytes of heap, %d counted", callers, when, heap, counted)
			if heap > counted+slack {
				t.Errorf("%d callers, %s: the keys take %d bytes and count as %d", callers, when, heap, counted)
			}
			runtime.KeepAlive(w)
		}
		write := func(writes int) {
			for range writes / 10 {
				applied(t, w.Machine, w.next(10))
			}
		}
		write(tier.Pick(15_000, 500_000))
		check("at the capacity")
		w.Machine = restored(t, persist(t, w.Machine))
		check("after a snapshot")
		w.capacity = capacity / 64
		write(5000)
		check("at a lower capacity")
		w.capacity = capacity
		write(5000)
		for range 3 {
			applied(t, w.Machine, commandLog(w.State().Index+1, protocol.EncodeTick(protocol.SessionTTL)))
		}
		check("after their expiry")
	}
}

func TestSnapshotWithDamagedKeysIsRejected(t *testing.T) {
	r := newReplica(t, protocol.InlineKeyLevel-1)
	r.write(testKey(0, 1), increment)
	split := r.State()
	r.run(protocol.EncodeRaise(protocol.InlineKeyLevel))
	r.write(testKey(0, 2), increment)
	r.write(testKey(1, 3), increment)
	mixed, id := r.State(), hex.EncodeToString(testKey(0, 1).ID[:])
	entry, _ := mixed.Lives.Get(atKeys.Child("c0", keyOrder, "2"))
	record := entry.Value().Bytes()
	valid, empty := tree.BytesValue(slices.Concat([]byte{9}, record[1:])), tree.ObjectValue(nil)
	verify := func(s State, path string, value tree.Value) error {
		edit := s.Lives.Edit()
		at := slices.Concat(atKeys, strings.Fields(path))
		if err := errors.Join(edit.Delete(at), edit.Set(at, value)); err != nil {
			t.Fatal(err)
		}
		s.Lives = edit.Tree()
		var encoded bytes.Buffer
		if err := (&snapshot{state: s, sessions: r.sessions.freeze()}).write(&encoded); err != nil {
			t.Fatal(err)
		}
		return New(nil).Restore(nopCloser(encoded.Bytes()))
	}
	if err := verify(mixed, "c0 order 3", valid); err != nil {
		t.Fatalf("one more valid key: %v", err)
	}
	list := tree.ObjectValue(map[string]tree.Value{keyOrder: tree.ObjectValue(map[string]tree.Value{"1": valid})})
	type damage struct {
		path  string
		value tree.Value
	}
	damages := []damage{
		{"", empty}, {"", valid}, {"c64", list}, {"c01", list}, {"x2", list}, {"c", list}, {"c2", empty}, {"c2", valid},
		{"c1 order", empty}, {"c1 ids", empty}, {"c1 other", valid}, {"c0 ids", empty},
		{"c0 order 0", valid}, {"c0 order 03", valid}, {"c0 order x", valid}, {"c0 order 99", valid},
		{"c0 order 3", entry.Value()}, {"c0 order 3", tree.StringValue(id)}, {"c0 order 3", tree.StringValue("00")},
		{"c0 order 3", tree.BytesValue(slices.Concat(testKey(0, 1).ID[:], record[16:]))},
		{"c0 order 2", tree.IntValue(1)}, {"c0 order 2", list}, {"c0 order 2", tree.BytesValue(append(record, 0))},
		{"c0 ids " + id, tree.BytesValue(record[:17])}, {"c0 ids " + id, list}, {"c0 ids other", valid},
	}
	for length := range record {
		damages = append(damages, damage{"c0 order 2", tree.BytesValue(record[:length])})
	}
	for _, d := range damages {
		if err := verify(mixed, d.path, d.value); !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%v at %q: %v", d.value, d.path, err)
		}
	}
	if err := verify(split, "c0 order 2", valid); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("an inline key below its level: %v", err)
	}
	future := NewAt(protocol.KnownLevel+1, nil)
	applied(t, future, commandLog(1, protocol.EncodeRaise(protocol.KnownLevel+1)))
	if err := verify(future.State(), "", valid); !errors.Is(err, tree.ErrVersion) {
		t.Errorf("the layout of a later level: %v", err)
	}
}

// BenchmarkKeyedWrite applies writes in batches of 16 while the keys and the hashes are at their capacity.
func BenchmarkKeyedWrite(b *testing.B) {
	for _, level := range []protocol.Level{protocol.InlineKeyLevel - 1, protocol.InlineKeyLevel, protocol.DisplacedKeyLevel} {
		for _, callers := range []uint64{1, protocol.KeyCallers} {
			b.Run(fmt.Sprintf("level=%d/callers=%d", level, callers), func(b *testing.B) {
				w := newKeyedWriter(b, level, callers, MaxKeyBytes)
				applied(b, w.Machine, w.next(40_000))
				if level >= protocol.DisplacedKeyLevel {
					w.fillHashes(MaxKeyBytes, maxChunks*chunkHashes)
				}
				var logs []*raft.Log
				for range b.N/16 + 1 {
					logs = append(logs, w.next(16))
				}
				b.ReportAllocs()
				b.ResetTimer()
				for _, log := range logs {
					applied(b, w.Machine, log)
				}
			})
		}
	}
}
