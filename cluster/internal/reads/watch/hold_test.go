package watch

import (
	"math"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// outgrow writes more than the publisher always keeps, and returns the revision up to which it then releases.
func (h *fixture) outgrow(advance bool) uint64 {
	for range 4 {
		text := strings.Repeat(string(rune('a'+h.Applied.Tree().Revision()%2)), 900<<10)
		if h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"large"}, Value: tree.StringValue(text)}); advance {
			h.registry.Advance()
		}
	}
	h.Applied.ReleaseChanges(math.MaxUint64)
	return h.Applied.Window().Released
}

func TestChangesStayInMemoryUntilTheRegistryHasSeenThem(t *testing.T) {
	h := newFixture(t)
	s := h.subscribe(tree.Subtree(tree.Path{"large"}), Options{})
	if released := h.outgrow(false); released != 0 {
		t.Errorf("released up to revision %d before the registry advanced", released)
	}
	if released := h.outgrow(true); released != 6 {
		t.Errorf("released up to revision %d beside a watch that needs no changes, want 6", released)
	}
	h.registry.Unsubscribe(s)
	if released := h.outgrow(false); released != 10 {
		t.Errorf("released up to revision %d without a watch, want 10", released)
	}
}

func TestChangesStayInMemoryUntilAWatchHasReplayedThem(t *testing.T) {
	h := newFixture(t)
	h.subscribe(tree.Subtree(tree.Path{"idle"}), Options{Every: true})
	s := h.subscribe(tree.Subtree(tree.Path{"large"}), Options{Every: true})
	take := func() {
		if _, _, _, err := h.registry.Take(s); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		name     string
		do       func()
		released uint64
	}{
		{"pending", func() {}, 0},
		{"taken", take, 0},
		{"replayed", s.Replayed, 4},
		{"taken again", take, 4},
		{"unsubscribed", func() { h.registry.Unsubscribe(s) }, 18},
	} {
		step.do()
		if released := h.outgrow(true); released != step.released {
			t.Errorf("%s: released up to revision %d, want %d", step.name, released, step.released)
		}
	}
}
