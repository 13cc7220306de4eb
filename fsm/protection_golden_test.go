package fsm

import (
	"reflect"
	"testing"

	"example.com/gstate/tree"
)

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
