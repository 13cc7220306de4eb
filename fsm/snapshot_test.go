package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// smallMachine returns a machine with some of everything that a snapshot holds.
func smallMachine(t testing.TB) *Machine {
	t.Helper()
	m := New(nil)
	a, b := opened(t, m, 1), opened(t, m, 2)
	applied(t, m, commandLog(3,
		applyCommand(protocol.Header{Session: a, Sequence: 1, Floor: 1}, nil, []protocol.Operation{set(t, "users", `{"ann":{"age":42},"list":[1,2.5,"x",null]}`)}),
		applyCommand(protocol.Header{Session: a, Sequence: 3, Floor: 1}, []protocol.Condition{{Kind: protocol.CondMissing, Path: tree.Path{"users"}}}, nil),
		applyCommand(protocol.Header{Session: b, Sequence: 1, Floor: 1}, nil, []protocol.Operation{{Kind: protocol.OpRemove, Path: tree.Path{"users", "ann"}}}),
		applyCommand(protocol.Header{Session: b, Sequence: 2, Floor: 2}, nil, []protocol.Operation{set(t, "bytes", `{"_":"$bytes","base64":"AAE="}`)}),
	))
	return m
}

// mustReject checks that restoring a snapshot fails with want and leaves the machine unchanged.
func mustReject(t *testing.T, source io.Reader, want error) {
	t.Helper()
	m := smallMachine(t)
	state, sessions := m.State(), persist(t, m)
	err := m.Restore(io.NopCloser(source))
	if !errors.Is(err, want) {
		t.Fatalf("restored with error %v, want %v", err, want)
	}
	if !reflect.DeepEqual(m.State(), state) || !bytes.Equal(persist(t, m), sessions) {
		t.Fatal("the refused snapshot has changed the machine")
	}
}

func TestSnapshotRoundTrip(t *testing.T) {
	m := smallMachine(t)
	snapshot := persist(t, m)
	again := restored(t, snapshot)
	got, want := again.State(), m.State()
	if got.Tree.Digest() != want.Tree.Digest() || got.Index != want.Index || got.Term != want.Term || got.Bytes != 0 || got.Err != nil {
		t.Errorf("restored %+v, want %+v", got, want)
	}
	if !bytes.Equal(persist(t, again), snapshot) {
		t.Error("its snapshot differs from the one it was made from")
	}
	verified, err := VerifySnapshot(bytes.NewReader(snapshot), nil)
	if err != nil || verified.Index != want.Index || verified.Tree.Digest() != want.Tree.Digest() {
		t.Errorf("verified as %+v with error %v", verified, err)
	}
}

func TestRestoreReadsAnySource(t *testing.T) {
	snapshot := persist(t, smallMachine(t))
	for name, source := range map[string]io.Reader{
		"one byte at a time":      iotest.OneByteReader(bytes.NewReader(snapshot)),
		"data together with EOF":  iotest.DataErrReader(bytes.NewReader(snapshot)),
		"half of what is asked":   iotest.HalfReader(bytes.NewReader(snapshot)),
		"everything, then an EOF": bytes.NewReader(snapshot),
	} {
		t.Run(name, func(t *testing.T) {
			if err := New(nil).Restore(io.NopCloser(source)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRestoreRejectsEveryTruncation(t *testing.T) {
	snapshot := persist(t, smallMachine(t))
	for n := range snapshot {
		mustReject(t, bytes.NewReader(snapshot[:n]), tree.ErrCorrupt)
	}
}

func TestRestoreRejectsEveryFlippedBit(t *testing.T) {
	snapshot := persist(t, smallMachine(t))
	m := New(nil)
	for i := range snapshot {
		for bit := range 8 {
			damaged := bytes.Clone(snapshot)
			damaged[i] ^= 1 << bit
			err := m.Restore(nopCloser(damaged))
			if !errors.Is(err, tree.ErrCorrupt) && !errors.Is(err, tree.ErrVersion) {
				t.Fatalf("byte %d, bit %d: restored with error %v", i, bit, err)
			}
		}
	}
	if m.State().Index != 0 {
		t.Error("a refused snapshot has changed the machine")
	}
}

func TestRestoreRejectsInvalidSnapshots(t *testing.T) {
	good := persist(t, smallMachine(t))
	edited := func(edit func([]byte)) []byte {
		data := bytes.Clone(good)
		edit(data)
		return data
	}
	broken := errors.New("disk is gone")
	tests := []struct {
		name   string
		source io.Reader
		want   error
	}{
		{"nothing", bytes.NewReader(nil), tree.ErrCorrupt},
		{"a byte after the tree", bytes.NewReader(append(bytes.Clone(good), 0)), tree.ErrCorrupt},
		{"another magic", bytes.NewReader(edited(func(b []byte) { b[0] = 'G' })), tree.ErrCorrupt},
		{"a later version", bytes.NewReader(edited(func(b []byte) { b[7] = snapshotVersionMax + 1 })), tree.ErrVersion},
		{"a section longer than the file", bytes.NewReader(edited(func(b []byte) { b[11] = 0xff })), tree.ErrCorrupt},
		{"a section with bytes too many", bytes.NewReader(withSection(good, 1)), tree.ErrCorrupt},
		{"a section that ends too early", bytes.NewReader(withSection(good, -1)), tree.ErrCorrupt},
		{"a source that fails in the header", failingAfter(good[:5], broken), broken},
		{"a source that fails in the sessions", failingAfter(good[:20], broken), broken},
		{"a source that fails in the tree", failingAfter(good[:len(good)-9], broken), broken},
		{"a source that fails at its end", failingAfter(good, broken), broken},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) { mustReject(t, test.source, test.want) })
	}
}

// withSection returns a snapshot whose section has more or fewer bytes, with
// the right length and checksum.
func withSection(snapshot []byte, more int) []byte {
	size := int(binary.LittleEndian.Uint32(snapshot[8:]))
	section := append(bytes.Clone(snapshot[snapshotFixedBytes:snapshotFixedBytes+size]), 0)
	return append(frameSection(1, section[:size+more]), snapshot[snapshotFixedBytes+size:]...)
}

// failingAfter returns a reader that yields data and then err.
func failingAfter(data []byte, err error) io.Reader {
	return io.MultiReader(bytes.NewReader(data), iotest.ErrReader(err))
}

func TestPersistCancelsWhenTheSinkFails(t *testing.T) {
	m := smallMachine(t)
	full := errors.New("disk is full")
	for limit := range len(persist(t, m)) {
		snapshot, err := m.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		sink := memorySink{limit: limit, err: full}
		if err := snapshot.Persist(&sink); !errors.Is(err, full) || !sink.cancelled || sink.closed {
			t.Fatalf("limit of %d bytes: error %v, cancelled %t, closed %t", limit, err, sink.cancelled, sink.closed)
		}
	}
}

// Raft persists a snapshot while further entries are applied.
func TestSnapshotIsIsolatedFromLaterEntries(t *testing.T) {
	logs := planLogs(t, randomPlan(7, 6000), everything)
	m := New(nil)
	var writers sync.WaitGroup
	for i, log := range logs {
		if i%8 == 0 {
			want := persist(t, m)
			snapshot, err := m.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			writers.Go(func() { mustPersist(t, snapshot, want, i) })
		}
		m.Apply(log)
	}
	writers.Wait()
	if err := m.State().Err; err != nil {
		t.Fatal(err)
	}
}

func mustPersist(t *testing.T, snapshot raft.FSMSnapshot, want []byte, entry int) {
	var sink memorySink
	if err := snapshot.Persist(&sink); err != nil {
		t.Error(err)
	}
	if !bytes.Equal(sink.Bytes(), want) {
		t.Errorf("the snapshot taken before entry %d shows later entries", entry+1)
	}
}

func TestSnapshotOfManySessionsIsRestored(t *testing.T) {
	m := New(nil)
	for index := range uint64(protocol.MaxSessions + 10) {
		id := opened(t, m, index*2+1)
		header := protocol.Header{Session: id, Sequence: 1 + index%50, Floor: 1}
		applied(t, m, commandLog(index*2+2, applyCommand(header, nil, []protocol.Operation{set(t, fmt.Sprintf("k%d", index), `1`)})))
	}
	snapshot := persist(t, m)
	if !bytes.Equal(persist(t, restored(t, snapshot)), snapshot) {
		t.Error("the restored machine has another snapshot")
	}
}
