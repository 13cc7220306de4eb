package protocol

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/tree"
)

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

func TestSearchedIsEncodedAndNeedsItsLevel(t *testing.T) {
	bounded := searchedFor(t, 1)
	bounded.Found, bounded.Low, bounded.High = []string{"b", "c"}, new(""), new("c")
	spelling := searchedFor(t, 2)
	spelling.OnlySpelling = true
	want := Transaction{Conditions: []Condition{
		{Kind: CondSearched, Path: tree.Path{"a"}, Revision: 300, Searched: bounded},
		{Kind: CondSearched, Path: tree.Path{"a"}, Revision: 300, Searched: spelling},
	}}
	mustBeGolden(t, "command_searched.v1", transactionCommand(Header{4096, 300, 299}, want))
	got, err := DecodeCommand(golden(t, "command_searched.v1"))
	if err != nil || !reflect.DeepEqual(got.Transaction, want) || want.Level() != SearchLevel {
		t.Errorf("read as %+v with error %v, and needs level %d", got, err, want.Level())
	}
	for searched, want := range map[*tree.Searched]error{nil: tree.ErrInvalid, {Found: make([]string, maxFound+1)}: tree.ErrTooLarge} {
		err = Condition{Kind: CondSearched, Searched: searched}.Validate()
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// prefixedCommand has each operation that may have a prefix.
func prefixedCommand() Transaction {
	path, one := tree.Path{"a", "b", "c"}, tree.IntValue(1)
	return Transaction{Operations: []Operation{
		{Kind: OpSet, Path: path, Value: one, Protected: 2},
		{Kind: OpPersist, Protected: 3},
		{Kind: OpOnLeave, Path: path[:1], Leave: []Operation{{Kind: OpPersist, Path: path, Protected: 1}}},
		{Kind: OpPut, Path: path[:1], Value: one, Spares: SpareTemporary},
		{Kind: OpDelete, Path: path[:1], Spares: SpareTemporary},
		{Kind: OpRemove, Path: path[:1], Spares: SpareLifetimes},
	}}
}

func TestPrefixedCommandFormatV1(t *testing.T) {
	want := prefixedCommand()
	mustBeGolden(t, "command_prefixed.v1", transactionCommand(Header{4096, 300, 299}, want))
	got, err := DecodeCommand(golden(t, "command_prefixed.v1"))
	if err != nil || !reflect.DeepEqual(got.Operations, want.Operations) {
		t.Errorf("read as %+v with error %v", got, err)
	}
}

// quotaCommand returns a command with an OpQuota operation.
func quotaCommand() Command {
	quota := Quota{Items: 1000, Bytes: 1 << 20, Children: 300}
	return Command{
		Kind:       KindApply,
		Header:     Header{Session: 4096, Sequence: 300, Floor: 7},
		Operations: []Operation{{Kind: OpQuota, Path: tree.Path{"users"}, Value: quota.Value()}, {Kind: OpQuota, Value: Quota{}.Value()}},
	}
}

// settingsCommand returns a command with an OpSettings operation.
func settingsCommand() Command {
	configured := Settings{KeyBytes: 100, Depth: 16, ValueBytes: 65536, Watches: 200, Voters: 5}
	return Command{
		Kind:       KindApply,
		Header:     Header{Session: 4096, Sequence: 300, Floor: 7},
		Operations: []Operation{{Kind: OpSettings, Value: configured.Value()}},
	}
}

func TestEntryFormatV2(t *testing.T) {
	authored := AppendAuthoredCommand(nil, KindLeave, Header{Session: 7}, "anna", nil)
	entry := EncodeEntryAt(300, [][]byte{authored, authored, openCommand()})
	mustBeGolden(t, "entry.v2", entry)
	plain := AppendCommand(nil, KindLeave, Header{Session: 7}, nil)
	if got, err := DecodeEntry(entry); err != nil || !slices.EqualFunc(got, [][]byte{plain, plain, openCommand()}, slices.Equal) {
		t.Errorf("read as %x with error %v", got, err)
	}
	if _, err := DecodeEntryFor(entry, StampLevel-1); !errors.Is(err, tree.ErrVersion) || !errors.Is(Forwardable(authored, StampLevel-1), tree.ErrVersion) {
		t.Errorf("an earlier level accepts authors: %v", err)
	}
	for n := range 7 {
		if Forwardable(authored[:n], StampLevel) == nil {
			t.Errorf("%x is accepted", authored[:n])
		}
	}
}

func searchedFor(t *testing.T, value int) *tree.Searched {
	t.Helper()
	filter, err := tree.ParseQuery(fmt.Appendf(nil, `{"_":"$count","where":{"n":%d}}`, value))
	if err != nil {
		t.Fatal(err)
	}
	return &tree.Searched{Filter: filter}
}
