package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// displace writes until the keys that caller has used so far are displaced. It uses the IDs from first on.
func (r *replica) displace(caller uint8, first int) {
	for id := range 100 {
		r.write(testKey(caller, first+id), increment)
	}
}

// wasDisplaced reports whether each kind of attempt with key gets CodeAnswered, and changes nothing.
func (r *replica) wasDisplaced(key *protocol.Key) bool {
	before := r.State()
	for _, earliest := range []uint64{0, 1, before.Tree.Revision() + 1, math.MaxUint64} {
		attempt := *key
		attempt.Earliest = earliest
		if !before.KeyWasDisplaced(attempt) || !before.KeyMayBeLost(attempt) || r.write(&attempt, increment).Code != protocol.CodeAnswered {
			return false
		}
	}
	return r.State().Tree.Revision() == before.Tree.Revision() && r.State().Lives.Digest() == before.Lives.Digest()
}

func TestDisplacedKeyIsNotAppliedAgain(t *testing.T) {
	for _, level := range []protocol.Level{protocol.InlineKeyLevel - 1, protocol.DisplacedKeyLevel - 1, protocol.DisplacedKeyLevel} {
		r, key := newReplica(t, level), testKey(0, 0)
		r.write(key, increment)
		r.run(protocol.EncodeRaise(protocol.DisplacedKeyLevel))
		memory := r.State().Memory()
		r.displace(0, 1)
		submit := func(kind protocol.Kind) func([]byte, error) {
			return func(body []byte, err error) {
				sequence := r.State().Index
				got := r.run(protocol.AppendCommand(nil, kind, protocol.Header{Session: r.session, Sequence: sequence, Floor: sequence}, body))
				if err != nil || got.Code != protocol.CodeOK {
					t.Fatalf("%v: %v, %+v", kind, err, got)
				}
			}
		}
		restore := func() {
			submit(protocol.KindStage)(protocol.EncodePart(protocol.Part{Restore: 7, Bytes: encodeBackup(t, Backup{Tree: r.State().Tree})}))
			submit(protocol.KindRestoreAt)(protocol.EncodeRestoreAt(protocol.Parts{Restore: 7, Count: 1}, protocol.RestorePoint{}, nil))
		}
		if r.State().Memory() != memory {
			t.Errorf("the hashes count toward the state's size")
		}
		for step, event := range []func(){func() {}, r.reopen, restore, r.reopen} {
			event()
			if !r.wasDisplaced(key) {
				t.Errorf("a key of level %d, step %d: the key is not known as displaced", level, step)
			}
			first := r.write(testKey(0, 1000+step), increment)
			if first.Code != protocol.CodeOK || r.write(testKey(0, 1000+step), increment).Revision != first.Revision {
				t.Errorf("step %d: a new key gets %+v", step, first)
			}
		}
	}
}

func TestDisplacedKeyLeavesNoHashBelowItsLevel(t *testing.T) {
	r := newReplica(t, protocol.DisplacedKeyLevel-1)
	r.displace(0, 0)
	_, stored := r.State().Lives.Get(atDisplaced)
	got := r.write(testKey(0, 0), increment)
	if stored || got.Code != protocol.CodeOK {
		t.Errorf("hashes are stored: %t, and the repetition gets %+v", stored, got)
	}
}

func TestHashLivesForOneToTwoDays(t *testing.T) {
	r := newReplica(t, protocol.DisplacedKeyLevel)
	for round := range 2 { // the second begins with no hashes but a closed chunk
		early, late := testKey(0, 1000*round), testKey(0, 1000*round+100)
		r.displace(0, 1000*round)
		r.run(protocol.EncodeTick(protocol.SessionTTL - 1)) // this time may have passed before the writes
		r.displace(0, 1000*round+100)
		for i, step := range []struct {
			elapsed     uint64
			early, late bool
		}{{protocol.SessionTTL - 1, true, true}, {1, false, true}, {protocol.SessionTTL, false, false}} {
			r.run(protocol.EncodeTick(step.elapsed))
			r.reopen()
			if r.wasDisplaced(early) != step.early || r.wasDisplaced(late) != step.late {
				t.Errorf("round %d, step %d: %v", round, i, r.State().Lives.Root().Value())
			}
		}
		if r.State().KeyMemory() != 0 {
			t.Errorf("%d bytes are left", r.State().KeyMemory())
		}
	}
}

// numberedID returns the ID of the hash n of fillHashes.
func numberedID(n int) (id keyID) {
	binary.BigEndian.PutUint64(id[:], uint64(n)*0xd1342543de82ef95+1)
	return id
}

// fillHashes stores the hashes 0 to n-1, faster than commands would.
func (w *keyedWriter) fillHashes(capacity uint64, n int) {
	s := w.State()
	d := s.draft()
	d.lifetimes.keys = s.keys
	for i := range n {
		d.lifetimes.keepHash(numberedID(i), capacity)
		d.lifetimes.edit.Commit()
	}
	w.store(s.with(d))
}

func TestBudgetHoldsTheNewestHashesAndCoversTheHeap(t *testing.T) {
	type budget struct {
		capacity      uint64
		hashes, bytes int
	}
	small := []budget{{0, 40_000, 1 << 20}}
	for _, test := range tier.Pick(small, append(small, budget{1 << 20, 230_000, 4 << 20}, budget{4 << 20, 1_000_000, 16 << 20})) {
		base, w := liveHeap(), newKeyedWriter(t, protocol.DisplacedKeyLevel, 1, test.capacity)
		stored := test.hashes * 3 / 2
		w.fillHashes(test.capacity, stored)
		check := func(when string, kept int) {
			s := w.State()
			heap, counted := liveHeap()-base, s.KeyMemory()
			t.Logf("capacity %d, %s: %d bytes of heap, %d counted", test.capacity, when, heap, counted)
			if heap > counted+24<<10 || counted > int64(test.bytes) {
				t.Errorf("capacity %d, %s: the hashes take %d bytes and count as %d", test.capacity, when, heap, counted)
			}
			for n := range stored + 10_000 {
				got := s.KeyWasDisplaced(protocol.Key{ID: numberedID(n)})
				if n >= stored-kept && got != (n < stored) || n < stored-kept*11/10 && got {
					t.Fatalf("capacity %d, %s: hash %d of %d is stored: %t", test.capacity, when, n, stored, got)
				}
			}
			runtime.KeepAlive(w)
		}
		check("at the budget", test.hashes)
		w.Machine = restored(t, persist(t, w.Machine))
		check("after a snapshot", test.hashes)
		for range 2 {
			applied(t, w.Machine, commandLog(w.State().Index+1, protocol.EncodeTick(protocol.SessionTTL)))
		}
		check("after their expiry", 0)
	}
	// A drop leaves the fewest chunks, and an expiry may have closed two of them early.
	least := (chunkLimit(math.MaxUint64) - maxChunks/dropDivisor - 2) * chunkHashes
	if least < 1_000_000 || least > maxChunks*chunkHashes {
		t.Errorf("the full budget holds only %d hashes", least)
	}
}

func TestLowerCapacityDropsHashesGradually(t *testing.T) {
	w := newKeyedWriter(t, protocol.DisplacedKeyLevel, 1, 0)
	w.fillHashes(MaxKeyBytes, 60_000)
	for i, fits := range []bool{false, false, true} {
		applied(t, w.Machine, w.next(chunkHashes))
		if w.State().KeyMemory() <= minDisplacedMemory != fits {
			t.Errorf("after %d chunks, the hashes take %d bytes", i+1, w.State().KeyMemory())
		}
	}
}

// The oracle is a search of all chunks, by a state without an index.
func TestHashesReplayDeterministically(t *testing.T) {
	displaced := 0
	for seed := range uint64(tier.Pick(4, 24)) {
		plan := newKeyedPlan(t, seed, 800)
		logs := plan.logs(protocol.InlineKeyLevel - 1)
		logs[100] = commandLog(logs[100].Index, protocol.EncodeRaise(protocol.DisplacedKeyLevel))
		want := replay(t, New(nil), logs, 0)
		replay(t, New(nil), logs, 7).mustEqual(t, want, fmt.Sprintf("seed %d in batches", seed))
		for _, prefix := range []int{101, 300, 600} {
			throughSnapshot(t, logs, prefix).mustEqual(t, want, fmt.Sprintf("seed %d with a snapshot after %d entries", seed, prefix))
		}
		m := New(nil)
		var states []State
		for batch := range slices.Chunk(logs, 20) {
			m.ApplyBatch(batch)
			states = append(states, m.State())
		}
		for _, s := range states { // the index is ahead of most
			literal := State{Tree: s.Tree, Lives: s.Lives, Settings: s.Settings}
			for _, key := range plan.keys {
				got := s.KeyWasDisplaced(key)
				if got != literal.KeyWasDisplaced(key) {
					t.Fatalf("seed %d, entry %d, key %x: displaced is %t", seed, s.Index, key.ID, got)
				}
				if got {
					displaced++
				}
			}
		}
	}
	if displaced < 100 {
		t.Errorf("only %d keys were displaced", displaced)
	}
}

func TestReadersFindHashesWhileTheyExpire(t *testing.T) {
	w := newKeyedWriter(t, protocol.DisplacedKeyLevel, 1, 0)
	found := make(chan bool, 50)
	for range cap(found) {
		applied(t, w.Machine, w.next(8))
		s, stored, unused := w.State(), w.key(w.written), w.key(w.written+1)
		go func() { found <- s.KeyWasDisplaced(stored) && !s.KeyWasDisplaced(unused) }()
		applied(t, w.Machine, commandLog(s.Index+1, protocol.EncodeTick(protocol.SessionTTL/2)))
	}
	for range cap(found) {
		if !<-found {
			t.Error("a reader's state has other hashes")
		}
	}
}

// restoreWith restores a snapshot of r in which the given items of the keys' branch are replaced.
func (r *replica) restoreWith(items map[string]tree.Value) error {
	s := r.State()
	edit := s.Lives.Edit()
	for name, value := range items {
		err := errors.Join(edit.Delete(tree.Path{indexKeys, name}), edit.Set(tree.Path{indexKeys, name}, value))
		if err != nil {
			r.t.Fatal(err)
		}
	}
	s.Lives = edit.Tree()
	var encoded bytes.Buffer
	err := (&snapshot{state: s, sessions: r.sessions.freeze()}).write(&encoded)
	if err != nil {
		r.t.Fatal(err)
	}
	return New(nil).Restore(nopCloser(encoded.Bytes()))
}

func TestIndexFindsHashesWhenChunkNumbersWrap(t *testing.T) {
	w := newKeyedWriter(t, protocol.DisplacedKeyLevel, 1, 0)
	s := w.State()
	d := s.draft()
	d.lifetimes.set(atClosed, tree.IntValue(chunkMask-2))
	w.store(s.with(d))
	w.fillHashes(0, 6*chunkHashes)
	s = w.State()
	d = s.draft()
	d.lifetimes.keys = s.keys
	d.lifetimes.dropChunksUpTo(chunkMask + 1)
	for n := range 6 * chunkHashes {
		key := protocol.Key{ID: numberedID(n)}
		if !s.KeyWasDisplaced(key) || s.with(d).KeyWasDisplaced(key) != (n >= 3*chunkHashes) {
			t.Fatalf("hash %d", n)
		}
	}
}

// Snapshots contain the hashes verbatim, so their layout is part of the format.
func TestHashLayout(t *testing.T) {
	r := newReplica(t, protocol.DisplacedKeyLevel)
	for i := range byte(3) {
		r.write(&protocol.Key{ID: keyID{0: 0xa0, 7: i, 8: 0x0b}, Earliest: math.MaxUint64}, increment)
		if i == 1 {
			r.run(protocol.EncodeTick(1))
		}
	}
	chunks, _ := r.State().Lives.Get(tree.Path{"keys", "displaced"})
	closed, _ := r.State().Lives.Get(tree.Path{"keys", "closed"})
	got := []string{closed.Value().String()}
	for name, chunk := range chunks.Children() {
		got = append(got, fmt.Sprintf("%s %x", name, chunk.Value().Bytes()))
	}
	want := []string{"1", "1 ab00000000000000ab00000000000001", "2 ab00000000000002"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSnapshotWithDamagedHashesIsRejected(t *testing.T) {
	r, old := newReplica(t, protocol.DisplacedKeyLevel), newReplica(t, protocol.DisplacedKeyLevel-1)
	r.displace(0, 0)
	old.displace(0, 0)
	chunks := func(size int, names ...string) map[string]tree.Value {
		list := map[string]tree.Value{}
		for _, name := range names {
			list[name] = tree.BytesValue(make([]byte, size))
		}
		return map[string]tree.Value{"displaced": tree.ObjectValue(list)}
	}
	err := r.restoreWith(chunks(keyHashBytes, "9", "10"))
	if err != nil {
		t.Fatalf("valid chunks: %v", err)
	}
	for _, damage := range []map[string]tree.Value{
		chunks(8), chunks(0, "1"), chunks(7, "1"), chunks(len(chunkBuffer{})+8, "1"), chunks(8, "0"), chunks(8, "01"), chunks(8, "x"),
		chunks(8, "1", "3"), chunks(8, "1", "x"), chunks(8, strconv.Itoa(math.MaxInt32)), {"displaced": tree.IntValue(1)},
		{"displaced": tree.ObjectValue(map[string]tree.Value{"1": tree.StringValue("12345678")})},
		{"closed": tree.IntValue(2)}, {"closed": tree.IntValue(-1)},
	} {
		err = r.restoreWith(damage)
		if !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%.80v: %v", damage, err)
		}
	}
	err = old.restoreWith(chunks(keyHashBytes, "1"))
	if !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("hashes below their level: %v", err)
	}
}
