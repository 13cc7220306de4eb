package owned

import (
	"slices"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

func TestDeclarationsForSelectsCopiedRecipesOfOneClass(t *testing.T) {
	declare := func(key string, class fsm.Class) fsm.Operation {
		return fsm.Declare{Path: tree.Path{key}, Kind: "own", Class: class}.Operation()
	}
	mark := func(path ...string) fsm.Operation { return fsm.Operation{Kind: fsm.OpDeleteWhenEmpty, Path: path} }
	edit := tree.New().Edit()
	for _, key := range []string{"live", "progress"} {
		if err := edit.Set(tree.Path{key, "line"}, tree.IntValue(1)); err != nil {
			t.Fatal(err)
		}
	}
	want := []fsm.Operation{declare("live", fsm.ClassLive), mark("live", "line")}
	others := []fsm.Operation{
		declare("absent", fsm.ClassLive), mark("absent"), declare("progress", fsm.ClassProgress), mark("progress"),
		{Kind: fsm.OpDelete, Path: tree.Path{"live", "line"}},
	}
	got := DeclarationsFor(edit.Tree(), slices.Concat(others, want), fsm.ClassLive)
	if !slices.EqualFunc(got, want, func(a, b fsm.Operation) bool { return a.Kind == b.Kind && a.Path.Equal(b.Path) }) {
		t.Errorf("selected %v, want %v", got, want)
	}
}
