package fsm

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

// golden reads testdata/golden/name, which holds hex digits, spaces and # comments. A golden file
// records what a release wrote to disk and is never edited. A new format version gets a new file,
// and the old one must stay readable.
func golden(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/golden/" + name)
	if err != nil {
		t.Fatal(err)
	}
	var digits strings.Builder
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		digits.WriteString(strings.Join(strings.Fields(line), ""))
	}
	data, err := hex.DecodeString(digits.String())
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// mustBeGolden compares this build's encoding with a golden file.
func mustBeGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	if !bytes.Equal(got, golden(t, name)) {
		t.Errorf("%s: this build writes\n%s", name, hex.Dump(got))
	}
}

func TestCommandFormatV1(t *testing.T) {
	mustBeGolden(t, "command_apply.v1", encodeCommand(t, everyCommand(t)))
	mustBeGolden(t, "command_open.v1", openCommand())
	mustBeGolden(t, "command_tick.v1", EncodeTick(250))
	mustBeGolden(t, "command_raise.v1", EncodeRaise(300))
	mustBeGolden(t, "command_checkpoint.v1", EncodeCheckpoint(Checkpoint{Index: 300, Digest: tree.Digest{1, 15: 2}}))
	mustBeGolden(t, "command_resolve.v1", AppendCommand(nil, KindResolve, Header{Session: 4096, Sequence: 300}, nil))
	mustBeGolden(t, "command_refresh.v1", AppendCommand(nil, KindRefresh, Header{Session: 4096}, nil))
	mustBeGolden(t, "command_leave.v1", AppendCommand(nil, KindLeave, Header{Session: 4096}, nil))
	mustBeGolden(t, "command_life.v1", encodeCommand(t, everyLifetimeOperation()))
	mustBeGolden(t, "command_link.v1", encodeCommand(t, links(t)))
	stage, restore := restoring()
	mustBeGolden(t, "command_stage.v1", encodeCommand(t, stage))
	mustBeGolden(t, "command_restore.v1", encodeCommand(t, restore))
	restoreAt := restore
	restoreAt.Kind, restoreAt.Point = KindRestoreAt, RestorePoint{Floor: 1 << 50, Foreign: true}
	mustBeGolden(t, "command_restore_at.v1", encodeCommand(t, restoreAt))
	for name, want := range map[string]Command{"command_stage.v1": stage, "command_restore.v1": restore, "command_restore_at.v1": restoreAt} {
		if got, err := DecodeCommand(golden(t, name)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: read as %+v with error %v", name, got, err)
		}
	}
	mustBeGolden(t, "command_quota.v1", encodeCommand(t, quotaCommand()))
	mustBeGolden(t, "command_settings.v1", encodeCommand(t, settingsCommand()))
	command, err := DecodeCommand(golden(t, "command_link.v1"))
	if err != nil || !reflect.DeepEqual(command, links(t)) {
		t.Errorf("read as %+v with error %v", command, err)
	}
	command, err = DecodeCommand(golden(t, "command_life.v1"))
	if err != nil || !reflect.DeepEqual(command, everyLifetimeOperation()) {
		t.Errorf("read as %+v with error %v", command, err)
	}
	command, err = DecodeCommand(golden(t, "command_apply.v1"))
	if err != nil || !reflect.DeepEqual(command, everyCommand(t)) {
		t.Errorf("read as %+v with error %v", command, err)
	}
}

func TestEntryFormatV1(t *testing.T) {
	commands := [][]byte{golden(t, "command_open.v1"), golden(t, "command_apply.v1"), {}}
	mustBeGolden(t, "entry.v1", EncodeEntry(commands))
	got, err := DecodeEntry(golden(t, "entry.v1"))
	if err != nil || !reflect.DeepEqual(got, commands) {
		t.Errorf("read as %x with error %v", got, err)
	}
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
	expire := func(key string, ttl int64) Operation {
		return Operation{Kind: OpExpire, Path: tree.Path{key}, Value: tree.IntValue(ttl)}
	}
	l.insert("due")
	l.apply(l.command(expire("due", 1000)), EncodeTick(5), EncodeTick(7))
	l.insert("next")
	l.apply(l.command(expire("next", 2000)), EncodeTick(1))
	l.insert("kept", Operation{Kind: OpKeepWhile, Keeper: tree.Path{"due"}}, Operation{Kind: OpEphemeral, Value: tree.IntValue(3000)})
	l.insert("leaves", Operation{Kind: OpOnLeave, Leave: []Operation{{Kind: OpDelete, Path: tree.Path{"due"}}}})
	want, err := os.ReadFile("testdata/golden/lives.v1")
	if got := l.m.State().Lives.Root().Value().String() + "\n"; err != nil || got != string(want) {
		t.Errorf("this build has, with error %v,\n%s", err, got)
	}
}

// Snapshots contain the settings tree verbatim, so its layout is part of the format.
func TestSettingsFormatV1(t *testing.T) {
	for name, command := range map[string]Command{"settings.v1": quotaCommand(), "settings_chosen.v1": settingsCommand()} {
		m := raised(t, New(nil))
		command.Header = Header{opened(t, m, 2), 1, 1}
		applied(t, m, commandLog(3, encodeCommand(t, command)))
		want, err := os.ReadFile("testdata/golden/" + name)
		if got := m.State().Settings.Root().Value().String() + "\n"; err != nil || got != string(want) {
			t.Errorf("%s: this build has, with error %v,\n%s", name, err, got)
		}
	}
}
