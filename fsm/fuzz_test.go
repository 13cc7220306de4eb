package fsm

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/tree"
)

// Any command that decodes must re-encode to the same bytes, because the encoding is canonical.
func FuzzDecodeCommand(f *testing.F) {
	f.Add(openCommand())
	f.Add(encodeCommand(f, everyCommand(f)))
	f.Add(applyCommand(Header{1, 1, 1}, nil, nil))
	f.Add(AppendAuthoredCommand(nil, KindLeave, Header{Session: 1}, "anna", nil))
	f.Add(EncodeTick(250))
	f.Add(EncodeRaise(1))
	f.Add(EncodeAction(KindAudit, "", NewAction(1, "lock.break", map[string]string{"path": "a", "token": "7"})))
	f.Add(encodeCommand(f, quotaCommand()))
	f.Add(EncodeCheckpoint(Checkpoint{Index: 1}))
	f.Add(encodeCommand(f, everyLifetimeOperation()))
	f.Add(transactionCommand(Header{1, 1, 1}, prefixedCommand()))
	f.Add(AppendCommand(nil, KindLeave, Header{Session: 1}, nil))
	stage, restore := restoring()
	f.Add(encodeCommand(f, stage))
	f.Add(encodeCommand(f, restore))
	f.Add(AppendCommand(nil, KindResolve, Header{Session: 1, Sequence: 2}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		command, err := DecodeCommand(data)
		if err != nil {
			return
		}
		if err := command.Validate(); err != nil {
			t.Errorf("%x was decoded as an invalid command: %v", data, err)
		}
		_, rest, _ := cutAuthor(data) // a Command has no author
		again := encodeCommand(t, command)
		if !bytes.Equal(again, append([]byte{data[0], commandVersion}, rest...)) {
			t.Errorf("%x was decoded as %+v, which is encoded as %x", data, command, again)
		}
	})
}

// The input is an entry's body. The test adds the checksum, which the fuzzer could not guess.
func FuzzDecodeEntry(f *testing.F) {
	f.Add(EncodeEntry(nil)[entryHeaderBytes:])
	f.Add(EncodeEntry([][]byte{openCommand(), {}, []byte("third")})[entryHeaderBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		entry := checksumEntry(body)
		commands, err := DecodeEntry(entry)
		if err != nil {
			return
		}
		if again := EncodeEntry(commands); !bytes.Equal(again, entry) {
			t.Errorf("%x was decoded as %x, which is encoded as %x", entry, commands, again)
		}
	})
}

// checksumEntry prefixes body with the entry version and checksum.
func checksumEntry(body []byte) []byte {
	entry := binary.LittleEndian.AppendUint32([]byte{entryVersion}, crc32.Checksum(body, castagnoli))
	return append(entry, body...)
}

func FuzzDecodeAnswers(f *testing.F) {
	f.Add(AppendAnswers(nil, nil))
	f.Add(AppendAnswers(nil, []Answer{{Code: CodeConflict, Revision: 300, At: 2, Detail: 299}, {}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		answers, err := DecodeAnswers(data)
		if err != nil {
			return
		}
		if again := AppendAnswers(nil, answers); !bytes.Equal(again, data) {
			t.Errorf("%x was decoded as %+v, which is encoded as %x", data, answers, again)
		}
	})
}

func FuzzDecodeCheckpoint(f *testing.F) {
	f.Add(AppendCheckpoint(nil, Checkpoint{}))
	f.Add(AppendCheckpoint(nil, Checkpoint{Index: 300, Digest: tree.Digest{1, 2}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		checkpoint, err := DecodeCheckpoint(data)
		if err != nil {
			return
		}
		if again := AppendCheckpoint(nil, checkpoint); !bytes.Equal(again, data) {
			t.Errorf("%x was decoded as %+v, which is encoded as %x", data, checkpoint, again)
		}
	})
}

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
	f.Add(applyCommand(Header{sessionsPerEntry, 1, 1}, nil, everyCommand(f).Operations))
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
