package fsm

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"testing"
	"testing/iotest"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// smallBackup returns a backup with items, a lease, an owner, on-leave operations and an ephemeral
// item.
func smallBackup(t testing.TB) Backup {
	t.Helper()
	m := smallMachine(t)
	session := opened(t, m, 4)
	applied(t, m, commandLog(5, applyCommand(protocol.Header{Session: session, Sequence: 1, Floor: 1}, nil, []protocol.Operation{
		set(t, "a", `1`), {Kind: protocol.OpExpire, Value: tree.IntValue(5000)},
		set(t, "b", `[2]`), {Kind: protocol.OpKeepWhile, Keeper: tree.Path{"a"}},
		set(t, "c", `{"d":{}}`), {Kind: protocol.OpOnLeave, Leave: []protocol.Operation{set(t, "left", `true`)}},
		{Kind: protocol.OpKeepWhile, Path: tree.Path{"users"}, Keeper: tree.Path{"c"}},
		set(t, "here", `{}`), {Kind: protocol.OpEphemeral, Value: tree.IntValue(9000)},
	})))
	state := m.State()
	return Backup{Cluster: "gstate", Taken: 1_700_000_000_000, Tree: state.Tree, Lives: state.Lasting()}
}

func encodeBackup(t testing.TB, b Backup) []byte {
	t.Helper()
	var written bytes.Buffer
	if err := b.Encode(&written); err != nil {
		t.Fatal(err)
	}
	return written.Bytes()
}

func mustBeBackup(t *testing.T, got, want Backup) {
	t.Helper()
	if got.Tree.Digest() != want.Tree.Digest() || got.Tree.Revision() != want.Tree.Revision() {
		t.Errorf("the tree differs: %v, want %v", got.Tree.Root().Value(), want.Tree.Root().Value())
	}
	got.Tree, want.Tree = nil, nil
	if !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v, want %+v", got, want)
	}
}

func TestBackupFormatV1(t *testing.T) {
	want := smallBackup(t)
	mustBeGolden(t, "backup.v1", encodeBackup(t, want))
	got, err := DecodeBackup(iotest.OneByteReader(bytes.NewReader(golden(t, "backup.v1"))))
	if err != nil {
		t.Fatal(err)
	}
	mustBeBackup(t, got, want)
}

func TestTruncatedBackupIsRejected(t *testing.T) {
	data := encodeBackup(t, smallBackup(t))
	for n := range data {
		if _, err := DecodeBackup(bytes.NewReader(data[:n])); !errors.Is(err, tree.ErrCorrupt) {
			t.Fatalf("its first %d bytes are read with error %v", n, err)
		}
	}
	if _, err := DecodeBackup(bytes.NewReader(append(data, 0))); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("one byte more is read with error %v", err)
	}
}

func TestBackupWithAFlippedBitIsRejected(t *testing.T) {
	data := encodeBackup(t, smallBackup(t))
	for i := range data {
		for bit := range 8 {
			data[i] ^= 1 << bit
			if _, err := DecodeBackup(bytes.NewReader(data)); !errors.Is(err, tree.ErrCorrupt) && !errors.Is(err, tree.ErrVersion) {
				t.Fatalf("byte %d, bit %d: read with error %v", i, bit, err)
			}
			data[i] ^= 1 << bit
		}
	}
}

func TestBackupReturnsIOErrors(t *testing.T) {
	data, broken := encodeBackup(t, smallBackup(t)), errors.New("disk is gone")
	for n := range len(data) + 1 {
		if _, err := DecodeBackup(failingAfter(data[:n], broken)); !errors.Is(err, broken) {
			t.Fatalf("after %d bytes: %v", n, err)
		}
		if n < len(data) {
			if err := smallBackup(t).Encode(&memorySink{limit: n, err: broken}); !errors.Is(err, broken) {
				t.Fatalf("after %d bytes written: %v", n, err)
			}
		}
	}
}

// A crafted backup cannot contain operations that State.Lasting never returns.
func TestBackupWithDisallowedOperationsIsRejected(t *testing.T) {
	for _, o := range []protocol.Operation{
		set(t, "a", `1`), {Kind: protocol.OpEphemeral, Path: tree.Path{"a"}, Value: tree.IntValue(1)}, {Kind: protocol.OpExpire, Path: tree.Path{"a"}, Value: tree.IntValue(0)},
		{Kind: protocol.OpDelete}, {Kind: 99, Path: tree.Path{"a"}}, {Kind: protocol.OpExpire, Value: tree.IntValue(1)},
	} {
		data := encodeBackup(t, Backup{Tree: tree.New(), Lives: []protocol.Operation{{Kind: protocol.OpDelete, Path: tree.Path{"a"}}, o}})
		if _, err := DecodeBackup(bytes.NewReader(data)); !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%v at %q is read with error %v", o.Kind, o.Path, err)
		}
	}
}

// The input is the contents of the sections and the tree between them. The test adds the checksums,
// which the fuzzer could not guess.
func FuzzDecodeBackup(f *testing.F) {
	var encoded bytes.Buffer
	b := smallBackup(f)
	if err := b.Tree.Encode(&encoded); err != nil {
		f.Fatal(err)
	}
	f.Add([]byte{1, 1, 'g'}, encoded.Bytes(), protocol.AppendOperations(nil, b.Lives))
	f.Add([]byte{0, 0}, encoded.Bytes(), []byte{0})
	f.Fuzz(func(t *testing.T, about, items, lifetimeOps []byte) {
		data := protocol.AppendChecksummed([]byte(backupMagic+"\x00\x01"), about)
		data = protocol.AppendChecksummed(append(data, items...), lifetimeOps)
		read, err := DecodeBackup(bytes.NewReader(data))
		if err != nil {
			return
		}
		if again := encodeBackup(t, read); !bytes.Equal(again, data) {
			t.Errorf("%x was read as %+v, which is written as %x", data, read, again)
		}
		restoreInto(t, New(nil), read)
	})
}

// restoreInto restores a backup into m, in several parts.
func restoreInto(t testing.TB, m *Machine, b Backup) protocol.Answer {
	t.Helper()
	index := m.State().Index + 1
	commands := restoreCommands(t, openedAtRestoreLevel(t, m, index), encodeBackup(t, b), nil)
	answers := applied(t, m, commandLog(index+1, commands...))
	return answers[len(answers)-1]
}

// openedAtRestoreLevel opens a session and raises the feature level to the one that restores require.
func openedAtRestoreLevel(t testing.TB, m *Machine, index uint64) uint64 {
	t.Helper()
	return applied(t, m, commandLog(index, openCommand(), protocol.EncodeRaise(protocol.KindRestore.Level())))[0].Detail
}

// restoreCommands returns the commands with which a new session restores a backup.
func restoreCommands(t testing.TB, session uint64, data []byte, conditions []protocol.Condition) [][]byte {
	t.Helper()
	var commands [][]byte
	add := func(kind protocol.Kind, body []byte, err error) {
		if err != nil {
			t.Fatal(err)
		}
		header := protocol.Header{Session: session, Sequence: uint64(len(commands) + 1), Floor: 1}
		commands = append(commands, protocol.AppendCommand(nil, kind, header, body))
	}
	size := len(data)/12 + 1 // more than 10 parts, to test numeric ordering
	parts := protocol.Parts{Restore: session}
	for source := bytes.NewReader(data); source.Len() > 0; parts.Count++ {
		part, _ := io.ReadAll(io.LimitReader(source, int64(size)))
		body, err := protocol.EncodePart(protocol.Part{Restore: session, Number: parts.Count, Bytes: part})
		add(protocol.KindStage, body, err)
	}
	body, err := protocol.EncodeRestore(parts, conditions)
	add(protocol.KindRestore, body, err)
	return commands
}
