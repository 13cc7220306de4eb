package owned

import (
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestDeclarationsForSelectsCopiedRecipesOfOneClass(t *testing.T) {
	declare := func(key string, class protocol.Class) protocol.Operation {
		return protocol.Declare{Path: tree.Path{key}, Kind: "own", Class: class}.Operation()
	}
	mark := func(path ...string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: path}
	}
	edit := tree.New().Edit()
	for _, key := range []string{"live", "progress"} {
		if err := edit.Set(tree.Path{key, "line"}, tree.IntValue(1)); err != nil {
			t.Fatal(err)
		}
	}
	want := []protocol.Operation{declare("live", protocol.ClassLive), mark("live", "line")}
	others := []protocol.Operation{
		declare("absent", protocol.ClassLive), mark("absent"), declare("progress", protocol.ClassProgress), mark("progress"),
		{Kind: protocol.OpDelete, Path: tree.Path{"live", "line"}},
	}
	got := DeclarationsFor(edit.Tree(), slices.Concat(others, want), protocol.ClassLive)
	if !slices.EqualFunc(got, want, func(a, b protocol.Operation) bool { return a.Kind == b.Kind && a.Path.Equal(b.Path) }) {
		t.Errorf("selected %v, want %v", got, want)
	}
}
