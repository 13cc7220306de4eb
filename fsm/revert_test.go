package fsm

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// reverter sends commands to a machine in one session.
type reverter struct {
	t *testing.T
	*Machine
	header protocol.Header
	// published is the last state, with its Undo.
	published State
}

func newReverter(t *testing.T, level protocol.Level) *reverter {
	r := &reverter{t: t}
	r.Machine = New(func(s State) { r.published = s })
	r.header = protocol.Header{Session: applied(t, r.Machine, commandLog(1, openCommand(), protocol.EncodeRaise(level)))[0].Detail}
	return r
}

// send returns a function that applies the result of an encoder as a command of the given kind.
func (r *reverter) send(kind protocol.Kind) func([]byte, error) protocol.Answer {
	return func(body []byte, err error) protocol.Answer {
		r.t.Helper()
		if err != nil {
			r.t.Fatal(err)
		}
		r.header.Sequence++
		r.header.Floor = r.header.Sequence
		return applied(r.t, r.Machine, commandLog(r.State().Index+1, protocol.AppendCommand(nil, kind, r.header, body)))[0]
	}
}

func (r *reverter) write(operations ...protocol.Operation) protocol.Answer {
	return r.send(protocol.KindApply)(protocol.EncodeBody(protocol.Transaction{Operations: operations}))
}

// stage uploads content as one part.
func (r *reverter) stage(content []byte) protocol.Parts {
	r.send(protocol.KindStage)(protocol.EncodePart(protocol.Part{Restore: 7, Bytes: content}))
	return protocol.Parts{Restore: 7, Count: 1}
}

func revertContent(path tree.Path, operations ...protocol.Operation) []byte {
	var content bytes.Buffer
	_ = protocol.WriteRevert(&content, path, slices.Values(operations))
	return content.Bytes()
}

// drawnWrites draws operations on a few short paths, so that they often meet.
type drawnWrites struct{ *rand.Rand }

func (d drawnWrites) path(below tree.Path, least, most int) tree.Path {
	for range least + d.IntN(most-least+1) {
		below = below.Child([]string{"a", "b", "0"}[d.IntN(3)])
	}
	return below
}

func (d drawnWrites) value(depth int) tree.Value {
	switch draw := d.IntN(6); {
	case depth == 0 || draw == 0:
		return []tree.Value{tree.NullValue(), tree.IntValue(1), tree.IntValue(2)}[d.IntN(3)]
	case draw == 1:
		return tree.ObjectValue(nil)
	case draw == 2:
		return tree.ArrayValue(d.value(depth-1), d.value(depth-1))
	}
	return tree.ObjectValue(map[string]tree.Value{"a": d.value(depth - 1), "b": d.value(depth - 1)})
}

// any returns a write, a lifetime or a quota.
func (d drawnWrites) any() protocol.Operation {
	path := d.path(nil, 1, 3)
	switch d.IntN(10) {
	case 0:
		return protocol.Operation{Kind: protocol.OpExpire, Path: path, Value: tree.IntValue(60_000)}
	case 1:
		return protocol.Operation{Kind: protocol.OpKeepWhile, Path: d.path(nil, 3, 3), Keeper: d.path(nil, 1, 2)}
	case 2:
		return protocol.Operation{Kind: protocol.OpOnLeave, Path: path, Leave: []protocol.Operation{write(protocol.OpAdd, tree.IntValue(1), "left")}}
	case 3:
		return protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: path}
	case 4:
		return protocol.Operation{Kind: protocol.OpQuota, Path: d.path(nil, 1, 1), Value: Quota{Items: 1 + d.Uint64N(20)}.Value()}
	}
	return protocol.Operation{Kind: protocol.OpPut, Path: path, Value: d.value(3)}
}

// revertOperations returns the operations that give the item at path the value that it has in past.
func revertOperations(now, past *tree.Tree, path tree.Path) (operations []protocol.Operation) {
	old, _ := now.Get(path)
	next, _ := past.Get(path)
	for change := range tree.DiffValues(old, next, path) {
		o := protocol.Operation{Kind: protocol.OpPut, Path: change.Path, Value: change.New.Value()}
		if !change.New.Exists() {
			o.Kind = protocol.OpDelete
		} else if !change.Old.Exists() {
			o.Kind = protocol.OpInsert
		}
		operations = append(operations, o)
	}
	if next.Exists() && len(path) > 0 {
		operations = append(operations, protocol.Operation{Kind: protocol.OpPersist, Path: path})
	}
	return operations
}

func TestRevertCommandHasTheEffectOfItsOperations(t *testing.T) {
	codes := make(map[protocol.Code]int)
	for seed := range tier.Pick[uint64](200, 5000) {
		draw := drawnWrites{rand.New(rand.NewPCG(seed, 1))}
		plain, grafted := newReverter(t, protocol.RevertLevel), newReverter(t, protocol.RevertLevel)
		var past *tree.Tree
		for i := range 24 {
			o := draw.any()
			plain.write(o)
			grafted.write(o)
			if i == 11 {
				past = plain.State().Tree
			}
		}
		path := draw.path(nil, 0, 2)
		if seed%5 == 0 && len(path) > 0 { // an ancestor, or the item, has become a leaf
			plain.write(write(protocol.OpPut, word(1), path[0]))
			grafted.write(write(protocol.OpPut, word(1), path[0]))
		}
		before := plain.State()
		operations := revertOperations(before.Tree, past, path)
		want := plain.write(operations...)
		got := grafted.send(protocol.KindRevert)(protocol.EncodeRevert(protocol.Revert{Path: path, Parts: grafted.stage(revertContent(path, operations...))}, nil))
		codes[got.Code]++
		a, b := plain.State(), grafted.State()
		if got.Code != want.Code || got.Revision != want.Revision || a.Tree.Digest() != b.Tree.Digest() || a.Tree.Root().Memory() != b.Tree.Root().Memory() {
			t.Fatalf("seed %d: %v: got %+v and %v, want %+v and %v", seed, operations, got, b.Tree.Root().Value(), want, a.Tree.Root().Value())
		}
		if fmt.Sprint(a.Lasting()) != fmt.Sprint(b.Lasting()) || b.Staged() != 0 {
			t.Fatalf("seed %d: the lifetimes are %v, want %v", seed, b.Lasting(), a.Lasting())
		}
		if a.Tree == before.Tree {
			continue
		}
		change, edit := grafted.published.Undo[0], b.Tree.Edit()
		encoded, _ := tree.Internals.AppendWrite(nil, change.Writes[0], 1<<20)
		if err := tree.Internals.Undo(edit, encoded, change.Revision); err != nil || !change.Opaque || !edit.Tree().Root().Value().Equal(before.Tree.Root().Value()) {
			t.Fatalf("seed %d: undone to %v with error %v", seed, edit.Tree().Root().Value(), err)
		}
		for _, temporary := range plain.published.Changes[0].Effects().Temporary {
			if !slices.ContainsFunc(change.Effects().Temporary, func(p tree.Path) bool { return slices.Equal(p, temporary) }) {
				t.Fatalf("seed %d: the removed temporary items %v lack %v", seed, change.Effects().Temporary, temporary)
			}
		}
	}
	if codes[protocol.CodeOK] == 0 || codes[protocol.CodeQuota] == 0 || codes[protocol.CodeWrongKind] == 0 {
		t.Errorf("the results are %v", codes)
	}
}

// A replica that prepares a revert must arrive at the same state as one that does not, whatever happens
// between the preparation and the revert.
func TestPreparationDoesNotChangeARevert(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	used := 0
	for seed := range tier.Pick[uint64](120, 3000) {
		var snapshots [3]bytes.Buffer
		var answers [3]protocol.Answer
		for i, prepare := range []func(*Preparation){func(*Preparation) {}, func(p *Preparation) { p.Run(t.Context()) }, func(p *Preparation) { p.Run(canceled) }} {
			draw, r := drawnWrites{rand.New(rand.NewPCG(seed, 2))}, newReverter(t, protocol.RevertLevel)
			var past *tree.Tree
			for n := range 12 {
				r.write(draw.any())
				if n == 5 {
					past = r.State().Tree
				}
			}
			revert := protocol.Revert{Path: draw.path(nil, 0, 2), Floor: r.State().Tree.Revision() + draw.Uint64N(5)}
			revert.Parts = r.stage(revertContent(revert.Path, revertOperations(r.State().Tree, past, revert.Path)...))
			r.send(protocol.KindPrepareRevert)(protocol.EncodeRevert(revert, nil))
			p := r.State().Preparation
			prepare(p)
			for range draw.IntN(3) {
				r.write(draw.any())
			}
			if draw.IntN(8) == 0 {
				r.write(protocol.Operation{Kind: protocol.OpSettings, Value: Settings{Depth: 2}.Value()})
			}
			built := p.mu.result.revert
			answers[i] = r.send(protocol.KindRevert)(protocol.EncodeRevert(revert, nil))
			if r.State().Preparation != nil || p.Active() {
				t.Fatalf("seed %d: the revert has not used up the preparation", seed)
			}
			if item, _ := r.State().Tree.Get(revert.Path); built != nil && built.tree != nil && item.Len() > 0 {
				if prepared, _ := built.tree.Get(revert.Path); prepared == item {
					used++
				}
			}
			if err := r.Dump(&snapshots[i]); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(snapshots[0].Bytes(), snapshots[i].Bytes()) || fmt.Sprint(answers[0]) != fmt.Sprint(answers[i]) {
				t.Fatalf("seed %d: replica %d differs, with the results %+v", seed, i, answers)
			}
		}
	}
	if used < 10 {
		t.Errorf("only %d reverts have used their preparation", used)
	}
}

func TestMalformedRevertChangesNothing(t *testing.T) {
	path := tree.Path{"a"}
	put := write(protocol.OpPut, word(2), "a", "x")
	good := revertContent(path, put)
	for name, content := range map[string][]byte{
		"truncated":        good[:len(good)-8],
		"corrupt":          append([]byte{good[0], good[1], good[2], good[3], ^good[4]}, good[5:]...),
		"outside the path": revertContent(path, put, write(protocol.OpPut, word(2), "b")),
		"of another kind":  revertContent(path, put, write(protocol.OpExpire, tree.IntValue(1000), "a")),
		"too deep":         revertContent(path, put, write(protocol.OpPut, word(2), slices.Repeat(path, tree.MaxDepth+1)...)),
	} {
		r := newReverter(t, protocol.RevertLevel)
		r.write(write(protocol.OpPut, word(1), "a", "x"))
		want := r.State().Tree
		if answer := r.send(protocol.KindRevert)(protocol.EncodeRevert(protocol.Revert{Path: path, Parts: r.stage(content), Floor: 100}, nil)); answer.Code != protocol.CodeInvalid || r.State().Tree != want {
			t.Errorf("%s: %+v", name, answer)
		}
	}
	r := newReverter(t, protocol.RevertLevel-1)
	if answer := r.send(protocol.KindRevert)(protocol.EncodeRevert(protocol.Revert{Path: path, Parts: r.stage(good)}, nil)); answer.Code != protocol.CodeInvalid || r.State().Tree.Len() > 0 {
		t.Errorf("below its level: %+v", answer)
	}
}

func TestStagedRevertDoesNotRepeatLongPaths(t *testing.T) {
	var operations []protocol.Operation
	for i := range 20_000 {
		operations = append(operations, write(protocol.OpPut, tree.IntValue(1), "a", strings.Repeat("k", 200), fmt.Sprint(i)))
	}
	content := revertContent(tree.Path{"a"}, operations...)
	var read []protocol.Operation
	err := readRevert(bytes.NewReader(content), tree.Path{"a"}, func(o protocol.Operation) error {
		read = append(read, o)
		return nil
	})
	if err != nil || !reflect.DeepEqual(read, operations) || len(content) > 12*len(operations) {
		t.Errorf("%d bytes were read as %d operations, with error %v", len(content), len(read), err)
	}
}

func TestRevertFormatV1(t *testing.T) {
	revert := protocol.Revert{Path: tree.Path{"users"}, Parts: protocol.Parts{Restore: 300, Count: 2}, Floor: 1 << 20, Memory: 4096}
	conditions := []protocol.Condition{{Kind: protocol.CondUnmodified, Path: revert.Path, Revision: 9}}
	body, _ := protocol.EncodeRevert(revert, conditions)
	header := protocol.Header{Session: 4096, Sequence: 300, Floor: 299}
	mustBeGolden(t, "command_revert.v1", protocol.AppendCommand(nil, protocol.KindRevert, header, body))
	mustBeGolden(t, "revert_parts.v1", revertContent(revert.Path, write(protocol.OpPut, tree.IntValue(41), "users", "anna", "age"), protocol.Operation{Kind: protocol.OpDelete, Path: tree.Path{"users", "anna", "town"}}))
	got, err := protocol.DecodeCommand(golden(t, "command_revert.v1"))
	if err != nil || got.Parts != revert.Parts || got.Point.Floor != revert.Floor || !slices.Equal(got.Path, revert.Path) || len(got.Conditions) != 1 {
		t.Errorf("read as %+v with error %v", got, err)
	}
	for kind, want := range map[protocol.Kind]int{protocol.KindRevert: 4096, protocol.KindPrepareRevert: 0} {
		if got := protocol.CommandGrowth(protocol.AppendCommand(nil, kind, header, body)).Values; got != want {
			t.Errorf("%v adds %d bytes, want %d", kind, got, want)
		}
	}
}
