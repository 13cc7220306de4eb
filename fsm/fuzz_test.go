package fsm

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
)

// The input is the version, the session section and the trees. The test adds the checksum.
func FuzzRestore(f *testing.F) {
	for _, m := range []*Machine{smallMachine(f), raised(f, smallMachine(f))} {
		data := persist(f, m)
		size := int(binary.LittleEndian.Uint32(data[len(snapshotMagic)+1:]))
		version, section, rest := data[len(snapshotMagic)], data[snapshotFixedBytes:snapshotFixedBytes+size], data[snapshotFixedBytes+size:]
		f.Add(version, section, rest)
		f.Add(version, []byte{}, rest)
		f.Add(version, []byte{0, 0, 0, 0}, rest)
	}
	f.Fuzz(func(t *testing.T, version byte, section, rest []byte) {
		data := append(frameSection(version, section), rest...)
		m := New(nil)
		if m.Restore(nopCloser(data)) != nil {
			return
		}
		if !bytes.HasPrefix(persist(t, m), frameSection(version, section)) {
			t.Errorf("the section %x is not that of the machine restored from it", section)
		}
		m.Apply(commandLog(m.State().Index+1, openCommand()))
	})
}

// Two replicas must agree on any log, although one applies it in a single batch and the other entry
// by entry, with a snapshot in between.
func FuzzApply(f *testing.F) {
	for seed := range uint64(4) {
		f.Add(randomPlan(seed, 300), uint8(seed*3))
	}
	f.Fuzz(func(t *testing.T, input []byte, prefix uint8) {
		if len(input) > 2000 {
			return
		}
		logs := planLogs(t, input, everything)
		want := replay(t, New(nil), logs, 0)
		throughSnapshot(t, logs, min(int(prefix), len(logs))).mustEqual(t, want, "through a snapshot")
		replay(t, New(nil), logs, 1).mustEqual(t, want, "entry by entry")
	})
}

// Given arbitrary command bytes, all replicas must reject them or stop in the same way.
func FuzzApplyCommand(f *testing.F) {
	f.Add(openCommand())
	f.Add(applyCommand(protocol.Header{Session: protocol.SessionsPerEntry, Sequence: 1, Floor: 1}, nil, goldenTransaction(f, "command_apply.v1").Operations))
	f.Add([]byte{9, 9})
	f.Fuzz(func(t *testing.T, command []byte) {
		logs := []*raft.Log{commandLog(1, openCommand()), commandLog(2, command, openCommand())}
		one, two := New(nil), New(nil)
		want := one.ApplyBatch(logs)
		for i, log := range logs {
			if got := two.Apply(log); !reflect.DeepEqual(got, want[i]) && one.State().Err == nil {
				t.Errorf("entry %d: %+v and %+v", i+1, got, want[i])
			}
		}
		a, b := one.State(), two.State()
		if a.Tree.Digest() != b.Tree.Digest() || a.Index != b.Index || (a.Err == nil) != (b.Err == nil) {
			t.Errorf("the states differ: %+v and %+v", a, b)
		}
	})
}
