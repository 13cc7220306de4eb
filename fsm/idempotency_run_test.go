package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// entryOf returns an entry that increments the counter once for each of the numbered keys.
func (w *keyedWriter) entryOf(numbers ...uint64) *raft.Log {
	var commands [][]byte
	for _, n := range numbers {
		w.written++
		body, _ := AppendKey(appendBody(nil, Transaction{Operations: []Operation{increment}}), w.key(n)) // it is short
		commands = append(commands, AppendCommand(nil, KindApply, Header{w.session, w.written, w.written}, body))
	}
	return commandLog(w.State().Index+1, commands...)
}

// Keys are repeated in their own run, in a later one, after a snapshot and after they have been displaced.
func TestKeysInRunsAreAppliedOnce(t *testing.T) {
	for seed := range uint64(tier.Pick(6, 60)) {
		const capacity = 96 << 10
		random, w := rand.New(rand.NewPCG(seed, 0)), newKeyedWriter(t, keyRunLevel, 1+seed%3, capacity)
		var first []Answer
		codes, issued, hadRuns := map[Code]int{}, uint64(0), false
		for range 60 {
			// The keys n and n+callers belong to the same group.
			var numbers []uint64
			for range 1 + random.IntN(50) {
				back := random.Uint64N(issued+1) >> (random.IntN(2) * 6)
				if random.IntN(3) > 0 {
					back = 0
				}
				numbers = append(numbers, issued-back)
				if back == 0 {
					issued++
				}
			}
			keys := slices.Clone(numbers)
			for i, n := range keys {
				keys[i] = n*w.callers + n/7%w.callers
			}
			for i, got := range applied(t, w.Machine, w.entryOf(keys...)) {
				n := numbers[i]
				if n == uint64(len(first)) {
					first = append(first, got)
					continue
				}
				codes[got.Code]++
				displaced := got.Code == CodeAnswered && issued-n > 100
				if !displaced && !reflect.DeepEqual(got, first[n]) {
					t.Fatalf("seed %d: key %d of %d got %+v, want %+v", seed, n, issued, got, first[n])
				}
			}
			size, _ := w.State().draft().lifetimes.measureKeys()
			counter, _ := w.State().Tree.Get(increment.Path)
			if size > capacity || counter.Value().Int() != int64(issued) {
				t.Fatalf("seed %d: %d keys take %d bytes, and were applied %v times", seed, issued, size, counter.Value())
			}
			_, shared := w.State().Lives.Get(atShared)
			hadRuns = hadRuns || shared
			if random.IntN(10) == 0 {
				w.Machine = restored(t, persist(t, w.Machine))
			}
		}
		if !hadRuns || codes[CodeOK] < 20 || codes[CodeAnswered] < 20 {
			t.Errorf("seed %d: runs: %t, results of repetitions: %v", seed, hadRuns, codes)
		}
		for range 4 {
			applied(t, w.Machine, commandLog(w.State().Index+1, EncodeTick(SessionTTL)))
		}
		_, shared := w.State().Lives.Get(atShared)
		if shared || w.State().KeyMemory() != 0 {
			t.Errorf("seed %d: after their expiry, the keys take %d bytes; shared: %t", seed, w.State().KeyMemory(), shared)
		}
	}
}

// The entries mix keyed writes with ticks and restores.
func TestKeyRunsReplayDeterministically(t *testing.T) {
	for seed := range uint64(tier.Pick(4, 40)) {
		commands := newKeyedPlan(t, seed, 1200).commands
		logs := []*raft.Log{commandLog(1, EncodeRaise(keyRunLevel)), commandLog(2, commands[0])}
		for some := range slices.Chunk(commands[1:], 12) {
			logs = append(logs, commandLog(uint64(len(logs)+1), some...))
		}
		want := replay(t, New(nil), logs, 0)
		for _, size := range []int{1, 7} {
			replay(t, New(nil), logs, size).mustEqual(t, want, fmt.Sprintf("seed %d in batches of %d", seed, size))
		}
		for _, prefix := range []int{5, 30, 80} {
			throughSnapshot(t, logs, prefix).mustEqual(t, want, fmt.Sprintf("seed %d with a snapshot after %d entries", seed, prefix))
		}
	}
}

// One group has split keys, inline keys and runs at once, and the raises are in the middle of entries.
func TestKeyRunsFollowTheKeysOfEarlierLevels(t *testing.T) {
	for seed := range uint64(tier.Pick(4, 40)) {
		commands := newKeyedPlan(t, seed, 400).commands
		commands = slices.Insert(commands, 30, EncodeRaise(keyRunLevel-1))
		commands = slices.Insert(commands, 54, EncodeRaise(keyRunLevel))
		logs := []*raft.Log{commandLog(1, EncodeRaise(inlineKeyLevel-1)), commandLog(2, commands[0])}
		for some := range slices.Chunk(commands[1:], 12) {
			logs = append(logs, commandLog(uint64(len(logs)+1), some...))
		}
		var restarted outcome
		m, hadRuns := New(nil), false
		for i := range logs {
			step := replay(t, m, logs[i:i+1], 0)
			restarted = outcome{responses: append(restarted.responses, step.responses...), snapshot: step.snapshot}
			m = restored(t, step.snapshot)
			_, shared := m.State().Lives.Get(atShared)
			if shared && m.State().Level < keyRunLevel {
				t.Fatalf("seed %d: a run at level %d", seed, m.State().Level)
			}
			hadRuns = hadRuns || shared
		}
		restarted.mustEqual(t, replay(t, New(nil), logs, 0), fmt.Sprintf("seed %d with a snapshot after each entry", seed))
		if seed == 0 && !hadRuns { // it has one caller
			t.Error("there was no run")
		}
	}
}

// Snapshots contain the runs verbatim, so where they end is part of the format.
func TestKeyRunLayout(t *testing.T) {
	for _, c := range []struct {
		level    Level
		capacity uint64
		want     []int
	}{
		{keyRunLevel, MaxKeyBytes, []int{32, 8}},
		{keyRunLevel, 128 << 10, []int{16, 16, 8}},
		{keyRunLevel - 1, MaxKeyBytes, slices.Repeat([]int{1}, 40)},
	} {
		w := newKeyedWriter(t, c.level, 1, c.capacity)
		applied(t, w.Machine, w.next(40))
		order, _ := w.State().Lives.Get(atKeys.Child("c0", keyOrder))
		var got []int
		for _, entry := range order.Children() {
			got = append(got, 0)
			for range inlineKeys(entry.Value().Bytes()).all {
				got[len(got)-1]++
			}
		}
		shared, _ := w.State().Lives.Get(tree.Path{"keys", "shared", "c0"})
		if !slices.Equal(got, c.want) || shared.Value().Int() != int64(40-len(got)) {
			t.Errorf("level %d, capacity %d: runs of %v and %v shared keys, want %v", c.level, c.capacity, got, shared.Value(), c.want)
		}
	}
}

func TestOtherCommandsSeeTheKeysOfTheirEntry(t *testing.T) {
	w := newKeyedWriter(t, keyRunLevel, 1, MaxKeyBytes)
	body, _ := AppendKey(appendBody(nil, Transaction{Operations: []Operation{increment}}), w.key(1)) // it is short
	write := AppendCommand(nil, KindApply, Header{w.session, 1, 1}, body)
	apart := restored(t, persist(t, w.Machine))
	applied(t, w.Machine, commandLog(3, write, EncodeTick(1), EncodeTick(SessionTTL)))
	applied(t, apart, commandLog(3, write))
	applied(t, apart, commandLog(4, EncodeTick(1), EncodeTick(SessionTTL)))
	if w.State().Lives.Digest() != apart.State().Lives.Digest() {
		t.Errorf("a command has not seen the key that precedes it in its entry: %v", w.State().Lives)
	}
}

func TestSnapshotWithDamagedRunsIsRejected(t *testing.T) {
	w := newKeyedWriter(t, keyRunLevel, 1, MaxKeyBytes)
	applied(t, w.Machine, w.next(3))
	at := atKeys.Child("c0", keyOrder)
	order, _ := w.State().Lives.Get(at)
	entry, _ := firstChild(order)
	at = at.Child(entry.Key())
	run := entry.Value().Bytes()
	one := run[:len(run)/3]
	verify := func(level Level, path tree.Path, value tree.Value) error {
		s := w.State()
		edit := s.Lives.Edit()
		err := errors.Join(edit.Delete(path), edit.Set(path, value))
		s.Lives, s.Level, s.Settings = edit.Tree(), level, newKeyedWriter(t, level, 1, 0).State().Settings
		var encoded bytes.Buffer
		err = errors.Join(err, (&snapshot{state: s, sessions: w.sessions.freeze()}).write(&encoded))
		if err != nil {
			t.Fatal(err)
		}
		return New(nil).Restore(nopCloser(encoded.Bytes()))
	}
	err := verify(keyRunLevel, at, entry.Value())
	if err != nil {
		t.Fatalf("no damage: %v", err)
	}
	for name, err := range map[string]error{
		"a lower level":  verify(keyRunLevel-1, at, entry.Value()),
		"a short run":    verify(keyRunLevel, at, tree.BytesValue(run[:len(run)-1])),
		"a missing key":  verify(keyRunLevel, at, tree.BytesValue(run[len(one):])),
		"a repeated key": verify(keyRunLevel, at, tree.BytesValue(slices.Concat(run[:2*len(one)], one))),
		"another count":  verify(keyRunLevel, atShared.Child("c0"), tree.IntValue(1)),
		"another group":  verify(keyRunLevel, atShared.Child("c1"), tree.IntValue(1)),
		"no counts":      verify(keyRunLevel, atShared, tree.ObjectValue(nil)),
	} {
		if !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
