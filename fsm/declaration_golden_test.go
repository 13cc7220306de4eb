package fsm

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// goldenDeclarations has one declaration of each class, in the order of a listing.
var goldenDeclarations = []Declaration{
	{Path: tree.Path{"visits"}, Kind: "counter", Class: protocol.ClassData},
	{Path: tree.Path{"ids"}, Kind: "ids", Class: protocol.ClassSequence},
	{Path: tree.Path{"locks", "report"}, Kind: "lock", Class: protocol.ClassLive},
	{Path: tree.Path{"mail"}, Kind: "queue", Class: protocol.ClassProgress},
}

// declaringCommand creates the items of goldenDeclarations, and uses every field of a [protocol.Declare].
func declaringCommand(t *testing.T) protocol.Transaction {
	return protocol.Transaction{Operations: append(leasedInsert(tree.IntValue(1), "locks", "report", "holder"),
		protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: tree.Path{"locks", "report"}},
		set(t, "visits", `3`), set(t, "ids", `100`), set(t, "mail", `{"tasks":{"1":2}}`),
		protocol.Declare{Declaration: goldenDeclarations[0], Adopt: 300}.Operation(),
		protocol.Declare{Declaration: goldenDeclarations[1], Optional: true}.Operation(),
		protocol.Declare{Declaration: goldenDeclarations[2], Need: protocol.NeedRoom}.Operation(),
		protocol.Declare{Declaration: goldenDeclarations[3], Need: protocol.NeedSpare}.Operation(),
	)}
}

func declaringMachine(t *testing.T) *Machine {
	d := newDriver(t, protocol.DeclareLevel)
	if answer, _ := d.send(d.encode(declaringCommand(t))); answer.Code != protocol.CodeOK {
		t.Fatalf("the declarations were rejected: %+v", answer)
	}
	return d.Machine
}

func TestDeclareCommandFormatV1(t *testing.T) {
	want := declaringCommand(t)
	mustBeGolden(t, "command_declare.v1", transactionCommand(protocol.Header{Session: 4096, Sequence: 300, Floor: 299}, want))
	got, err := protocol.DecodeCommand(golden(t, "command_declare.v1"))
	if err != nil || !reflect.DeepEqual(got.Operations, want.Operations) {
		t.Errorf("read as %+v with error %v", got, err)
	}
}

func TestSnapshotWithDeclarationsStaysReadable(t *testing.T) {
	want := declaringMachine(t)
	mustBeGolden(t, "snapshot_declared.v2", persist(t, want))
	got := restored(t, golden(t, "snapshot_declared.v2"))
	if declared := slices.Collect(got.State().Declarations(DeclarationFilter{})); !reflect.DeepEqual(declared, goldenDeclarations) {
		t.Errorf("read the declarations %v, want %v", declared, goldenDeclarations)
	}
}

func TestBackupWithDeclarationsStaysReadable(t *testing.T) {
	state := declaringMachine(t).State()
	want := Backup{Cluster: "gstate", Taken: 1_700_000_000_000, Tree: state.Tree, Lives: state.Lasting()}
	mustBeGolden(t, "backup_declared.v1", encodeBackup(t, want))
	got, err := DecodeBackup(bytes.NewReader(golden(t, "backup_declared.v1")))
	if err != nil {
		t.Fatal(err)
	}
	mustBeBackup(t, got, want)
	if !reflect.DeepEqual(got.Declarations(), goldenDeclarations) || got.Level() != protocol.DeclareLevel {
		t.Errorf("read the declarations %v and level %d, want %v and %d", got.Declarations(), got.Level(), goldenDeclarations, protocol.DeclareLevel)
	}
}
