package nodeapi

import (
	"testing"

	"example.com/gstate/cluster"
)

func TestClusterNodeNeedsNoFallback(t *testing.T) {
	for _, node := range []any{(*cluster.Node)(nil), struct{ *cluster.Node }{}} {
		if missing := Adapt(node).missing; len(missing) > 0 {
			t.Errorf("%T lacks %v", node, missing)
		}
	}
}

type named string

func (n named) Identity() string { return string(n) }

func TestOutermostMethodWins(t *testing.T) {
	type Node any
	type wrapper struct{ Node }
	type overrider struct {
		Node
		named
	}
	cycle := new(wrapper)
	cycle.Node = cycle
	for want, nodes := range map[string][]any{
		"inner": {wrapper{named("inner")}, &wrapper{wrapper{named("inner")}}, struct{ *wrapper }{&wrapper{named("inner")}}},
		"outer": {overrider{named("inner"), "outer"}, wrapper{overrider{named("inner"), "outer"}}},
		"":      {nil, wrapper{}, (*wrapper)(nil), struct{ *wrapper }{}, wrapper{(*cluster.Node)(nil)}, cycle},
	} {
		for i, node := range nodes {
			if got := Adapt(node).Identity(); got != want {
				t.Errorf("node %d has the identity %q, want %q", i, got, want)
			}
		}
	}
}
