package fsm

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/tree"
)

// goldenDeclarations has one declaration of each class, in the order of a listing.
var goldenDeclarations = []Declaration{
	{tree.Path{"visits"}, "counter", ClassData},
	{tree.Path{"ids"}, "ids", ClassSequence},
	{tree.Path{"locks", "report"}, "lock", ClassLive},
	{tree.Path{"mail"}, "queue", ClassProgress},
}

// declaringCommand creates the items of goldenDeclarations, and uses every field of a [Declare].
func declaringCommand(t *testing.T) Transaction {
	return Transaction{Operations: append(leasedInsert(tree.IntValue(1), "locks", "report", "holder"),
		Operation{Kind: OpDeleteWhenEmpty, Path: tree.Path{"locks", "report"}},
		set(t, "visits", `3`), set(t, "ids", `100`), set(t, "mail", `{"tasks":{"1":2}}`),
		Declare{Declaration: goldenDeclarations[0], Adopt: 300}.Operation(),
		Declare{Declaration: goldenDeclarations[1], Optional: true}.Operation(),
		Declare{Declaration: goldenDeclarations[2], Need: NeedRoom}.Operation(),
		Declare{Declaration: goldenDeclarations[3], Need: NeedSpare}.Operation(),
	)}
}

func declaringMachine(t *testing.T) *Machine {
	d := newDriver(t, DeclareLevel)
	if answer, _ := d.send(d.encode(declaringCommand(t))); answer.Code != CodeOK {
		t.Fatalf("the declarations were rejected: %+v", answer)
	}
	return d.Machine
}

func TestDeclareCommandFormatV1(t *testing.T) {
	want := declaringCommand(t)
	mustBeGolden(t, "command_declare.v1", transactionCommand(Header{4096, 300, 299}, want))
	got, err := DecodeCommand(golden(t, "command_declare.v1"))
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
	if !reflect.DeepEqual(got.Declarations(), goldenDeclarations) || got.Level() != DeclareLevel {
		t.Errorf("read the declarations %v and level %d, want %v and %d", got.Declarations(), got.Level(), goldenDeclarations, DeclareLevel)
	}
}
