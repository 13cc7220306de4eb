package fsm

import (
	"bytes"
	"encoding/hex"
	"os"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/hexfile"
	"example.com/gstate/tree"
)

func golden(t testing.TB, name string) []byte {
	t.Helper()
	return hexfile.Read(t, "testdata/golden/"+name)
}

func mustBeGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	hexfile.Check(t, "testdata/golden/"+name, got)
}

// goldenTransaction returns the transaction of a golden command.
func goldenTransaction(t testing.TB, name string) protocol.Transaction {
	t.Helper()
	command, err := protocol.DecodeCommand(golden(t, name))
	if err != nil {
		t.Fatal(err)
	}
	return command.Transaction
}

// Package tree has its own format version and golden files, so only the bytes before the trees are
// compared here.
func TestSnapshotFormats(t *testing.T) {
	for name, m := range map[string]*Machine{
		"snapshot.v1": smallMachine(t),
		"snapshot.v2": raised(t, smallMachine(t)),
	} {
		data := golden(t, name)
		head := (&snapshot{state: m.State(), sessions: m.sessions.freeze()}).head()
		if !bytes.HasPrefix(data, head) {
			t.Errorf("%s: this build writes\n%s", name, hex.Dump(persist(t, m)))
		}
		if !bytes.Equal(persist(t, restored(t, data)), persist(t, m)) {
			t.Errorf("%s: the machine restored from it differs from the one that it was made of", name)
		}
	}
}

// Snapshots contain the lifetime index verbatim, so its layout is part of the format.
func TestLifetimeIndexFormatV1(t *testing.T) {
	l := newLeaser(t)
	expire := func(key string, ttl int64) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpExpire, Path: tree.Path{key}, Value: tree.IntValue(ttl)}
	}
	l.insert("due")
	l.apply(l.command(expire("due", 1000)), protocol.EncodeTick(5), protocol.EncodeTick(7))
	l.insert("next")
	l.apply(l.command(expire("next", 2000)), protocol.EncodeTick(1))
	l.insert("kept", protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"due"}}, protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(3000)})
	l.insert("leaves", protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{{Kind: protocol.OpDelete, Path: tree.Path{"due"}}}})
	want, err := os.ReadFile("testdata/golden/lives.v1")
	if got := l.m.State().Lives.Root().Value().String() + "\n"; err != nil || got != string(want) {
		t.Errorf("this build has, with error %v,\n%s", err, got)
	}
}

// Snapshots contain the settings tree verbatim, so its layout is part of the format.
func TestSettingsFormatV1(t *testing.T) {
	for name, command := range map[string]string{"settings.v1": "command_quota.v1", "settings_chosen.v1": "command_settings.v1"} {
		m := raised(t, New(nil))
		header := protocol.Header{Session: opened(t, m, 2), Sequence: 1, Floor: 1}
		applied(t, m, commandLog(3, transactionCommand(header, goldenTransaction(t, command))))
		want, err := os.ReadFile("testdata/golden/" + name)
		if got := m.State().Settings.Root().Value().String() + "\n"; err != nil || got != string(want) {
			t.Errorf("%s: this build has, with error %v,\n%s", name, err, got)
		}
	}
}
