package protocol

import (
	"testing"

	"example.com/gstate/internal/testkit/hexfile"
	"example.com/gstate/tree"
)

// The golden files lie with those of the state machine, whose tests apply some of them.
const goldenDirectory = "../testdata/golden/"

func golden(t *testing.T, name string) []byte {
	t.Helper()
	return hexfile.Read(t, goldenDirectory+name)
}

func mustBeGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	hexfile.Check(t, goldenDirectory+name, got)
}

// openCommand returns the command that opens a session.
func openCommand() []byte {
	return AppendCommand(nil, KindOpenSession, Header{}, nil)
}

// applyCommand encodes a KindApply command without validating it.
func applyCommand(header Header, conditions []Condition, operations []Operation) []byte {
	return transactionCommand(header, Transaction{Conditions: conditions, Operations: operations})
}

func transactionCommand(header Header, t Transaction) []byte {
	return AppendCommand(nil, KindApply, header, AppendBody(nil, t))
}

func parsePath(t testing.TB, text string) tree.Path {
	t.Helper()
	path, err := tree.ParsePath(text)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func parseValue(t testing.TB, json string) tree.Value {
	t.Helper()
	value, err := tree.ParseJSON([]byte(json))
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// set returns a set operation.
func set(t testing.TB, path, json string) Operation {
	t.Helper()
	return Operation{Kind: OpSet, Path: parsePath(t, path), Value: parseValue(t, json)}
}

func write(kind OperationKind, value tree.Value, path ...string) Operation {
	return Operation{Kind: kind, Path: path, Value: value}
}
