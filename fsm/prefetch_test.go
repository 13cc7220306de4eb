package fsm

import (
	"testing"

	"example.com/gstate/tree"
)

func TestFirstPathIsThatOfTheFirstConditionOrOperation(t *testing.T) {
	remove := []Operation{{Kind: OpRemove, Path: tree.Path{"a", "b"}}}
	for want, transaction := range map[string]Transaction{
		remove[0].Path.String(): {Operations: remove},
		tree.Path{"c"}.String(): {Conditions: []Condition{{Kind: CondMissing, Path: tree.Path{"c"}}}, Operations: remove},
	} {
		command := AppendCommand(nil, KindApply, Header{Session: 1000, Sequence: 1, Floor: 1}, appendBody(nil, transaction))
		if got, _, err := tree.ConsumePath(firstPath(command)); err != nil || got.String() != want {
			t.Errorf("got %v, %v, want %s", got, err, want)
		}
	}
	for _, command := range [][]byte{nil, {byte(KindApply)}, EncodeTick(1)} {
		if got := firstPath(command); len(got) > 0 {
			t.Errorf("%x has the path %x", command, got)
		}
	}
}
