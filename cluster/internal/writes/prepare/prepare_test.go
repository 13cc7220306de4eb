package prepare

import (
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

type unrecorded struct{}

func (unrecorded) Complete(*fsm.State) (fsm.Declare, bool, error) { return fsm.Declare{}, false, nil }

// The oracle applies the caller's command, with an operation that does nothing in place of each declaration.
func TestResponseNamesTheCallersPositions(t *testing.T) {
	nothing := fsm.Operation{Kind: fsm.OpDelete, Path: tree.Path{"absent"}}
	choices := []fsm.Operation{
		{Kind: fsm.OpPut, Path: tree.Path{"a"}, Value: tree.ObjectValue(map[string]tree.Value{"b": tree.IntValue(1)})},
		{Kind: fsm.OpPut, Path: tree.Path{"a"}, Value: tree.IntValue(2)},
		{Kind: fsm.OpAdd, Path: tree.Path{"sum"}, Value: tree.IntValue(1)},
		{Kind: fsm.OpRemove, Path: tree.Path{"a"}},
		{Kind: fsm.OpDeclare},
	}
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var w Write
		draw := func() (described, plain []fsm.Operation) {
			for range random.IntN(8) {
				o := choices[random.IntN(len(choices))]
				if described = append(described, o); o.Kind == fsm.OpDeclare {
					o, w.Declarations = nothing, append(w.Declarations, unrecorded{})
				}
				plain = append(plain, o)
			}
			return described, plain
		}
		condition := fsm.Condition{Kind: []fsm.ConditionKind{fsm.CondExists, fsm.CondMissing}[seed%2], Path: nothing.Path}
		w.Command = fsm.Transaction{Conditions: []fsm.Condition{condition}, HasElse: true}
		oracle := w.Command
		w.Command.Operations, oracle.Operations = draw()
		w.Command.Else, oracle.Else = draw()
		want := fsm.NewDraft(tree.New()).Apply(oracle)
		for level := fsm.MinLevel; level <= fsm.KnownLevel; level++ {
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
		persist := fsm.Operation{Kind: fsm.OpPersist, Path: path}
		w := Write{Command: fsm.Transaction{Operations: []fsm.Operation{{Kind: fsm.OpOnLeave, Path: path, Leave: []fsm.Operation{persist}}}}}
		for level, want := range map[fsm.Level]int{fsm.ProtectLevel - 1: 0, fsm.ProtectLevel: want} {
			p, err := w.For(&fsm.State{Tree: tree.New(), Level: level})
			got := p.Command.Operations[0].Leave[0].Protected
			if err != nil || int(got) != want || w.Plain(level) || w.Command.Level() > 0 {
				t.Errorf("%v at level %d: got %d and %v, want %d; the caller's command needs level %d", path, level, got, err, want, w.Command.Level())
			}
		}
	}
}
