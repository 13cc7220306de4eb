package prepare

import (
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

type unrecorded struct{}

func (unrecorded) Complete(*fsm.State) (protocol.Declare, bool, error) {
	return protocol.Declare{}, false, nil
}

// The oracle applies the caller's command, with an operation that does nothing in place of each declaration.
func TestResponseNamesTheCallersPositions(t *testing.T) {
	nothing := protocol.Operation{Kind: protocol.OpDelete, Path: tree.Path{"absent"}}
	choices := []protocol.Operation{
		{Kind: protocol.OpPut, Path: tree.Path{"a"}, Value: tree.ObjectValue(map[string]tree.Value{"b": tree.IntValue(1)})},
		{Kind: protocol.OpPut, Path: tree.Path{"a"}, Value: tree.IntValue(2)},
		{Kind: protocol.OpAdd, Path: tree.Path{"sum"}, Value: tree.IntValue(1)},
		{Kind: protocol.OpRemove, Path: tree.Path{"a"}},
		{Kind: protocol.OpDeclare},
	}
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var w Write
		draw := func() (described, plain []protocol.Operation) {
			for range random.IntN(8) {
				o := choices[random.IntN(len(choices))]
				if described = append(described, o); o.Kind == protocol.OpDeclare {
					o, w.Declarations = nothing, append(w.Declarations, unrecorded{})
				}
				plain = append(plain, o)
			}
			return described, plain
		}
		condition := protocol.Condition{Kind: []protocol.ConditionKind{protocol.CondExists, protocol.CondMissing}[seed%2], Path: nothing.Path}
		w.Command = protocol.Transaction{Conditions: []protocol.Condition{condition}, HasElse: true}
		oracle := w.Command
		w.Command.Operations, oracle.Operations = draw()
		w.Command.Else, oracle.Else = draw()
		want := fsm.NewDraft(tree.New()).Apply(oracle)
		for level := protocol.MinLevel; level <= protocol.KnownLevel; level++ {
			p, err := w.For(&fsm.State{Tree: tree.New(), Level: level})
			if err != nil || p.Command.Level() > level {
				t.Fatalf("seed %d: the command for level %d needs level %d: %v", seed, level, p.Command.Level(), err)
			}
			got := p.Original(fsm.NewDraft(tree.New()).Apply(p.Command))
			if got.Code != want.Code || got.At != want.At || !slices.EqualFunc(got.Results, want.Results, tree.Value.Equal) {
				t.Fatalf("seed %d, level %d: got %+v, want %+v", seed, level, got, want)
			}
		}
	}
}

// A node that lags has no declaration, but its persist must still name the recipe.
func TestPersistNamesARecipeThatTheNodeDoesNotKnow(t *testing.T) {
	for want, path := range []tree.Path{{"a", "b", "c"}, {"a", "owners", "running"}, {"a", "b", "running"}} {
		persist := protocol.Operation{Kind: protocol.OpPersist, Path: path}
		w := Write{Command: protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpOnLeave, Path: path, Leave: []protocol.Operation{persist}}}}}
		for level, want := range map[protocol.Level]int{protocol.ProtectLevel - 1: 0, protocol.ProtectLevel: want} {
			p, err := w.For(&fsm.State{Tree: tree.New(), Level: level})
			got := p.Command.Operations[0].Leave[0].Protected
			if err != nil || int(got) != want || w.Plain(level) || w.Command.Level() > 0 {
				t.Errorf("%v at level %d: got %d and %v, want %d; the caller's command needs level %d", path, level, got, err, want, w.Command.Level())
			}
		}
	}
}
