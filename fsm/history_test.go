package fsm

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestCursorsAreTheRegisteredItemsThatHoldARevision(t *testing.T) {
	d := NewDraft(tree.New())
	apply := func(operations ...protocol.Operation) error {
		transaction := protocol.Transaction{Operations: operations}
		return d.Apply(transaction).Explain(transaction)
	}
	hold := func(key string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpHoldHistory, Path: tree.Path{key}}
	}
	put := func(key string, value tree.Value) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{key}, Value: value}
	}
	if err := apply(hold("missing")); !errors.Is(err, tree.ErrNotFound) {
		t.Errorf("a missing item: %v", err)
	}
	values := []tree.Value{tree.IntValue(1), tree.IntValue(-1), tree.IntValue(1 << 40), tree.StringValue("1")}
	for i := range MaxCursors {
		if err := apply(put(strconv.Itoa(i), values[min(i, 3)]), hold(strconv.Itoa(i))); err != nil {
			t.Fatal(err)
		}
	}
	if err := apply(put("more", values[0]), hold("more")); !errors.Is(err, tree.ErrTooLarge) {
		t.Errorf("beyond the limit: %v", err)
	}
	if err := apply(hold("0"), protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"9"}}, put("more", values[0]), hold("more")); err != nil {
		t.Errorf("after a removal: %v", err)
	}
	var got []string
	for _, cursor := range (State{Tree: d.Tree(), Settings: d.settings}).Cursors() {
		got = append(got, cursor.Path.String())
	}
	slices.Sort(got)
	if !slices.Equal(got, []string{"0", "more"}) {
		t.Errorf("got the cursors %q", got)
	}
}

func TestCompactedRevisionNeverDecreases(t *testing.T) {
	d := NewDraft(tree.New())
	for i := range int64(3) {
		d.Apply(protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpPut, Path: tree.Path{"n"}, Value: tree.IntValue(i)}}})
	}
	for _, step := range []struct {
		revision int64
		code     protocol.Code
		want     uint64
	}{{2, protocol.CodeOK, 2}, {1, protocol.CodeOK, 2}, {4, protocol.CodeInvalid, 2}, {3, protocol.CodeOK, 3}} {
		answer := d.Apply(protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpCompactHistory, Value: tree.IntValue(step.revision)}}})
		if got := compactedIn(d.settings); answer.Code != step.code || got != step.want || answer.Revision != 3 {
			t.Errorf("compacting to %d: %+v, and the history starts at %d", step.revision, answer, got)
		}
	}
}
