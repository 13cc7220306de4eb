package fsm

import (
	"fmt"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
)

func TestChangesListTheBoundItemsThatTheyRemove(t *testing.T) {
	// The sizes are those of a removal that looks its items up, sweeps them, and defers its lists.
	for _, others := range []int{0, 2 * fewRemoved, maxImmediateTemporary + 1} {
		for level, want := range map[protocol.Level]string{protocol.BoundLevel - 1: "[]", protocol.BoundLevel: "[a.leaving a.owned]"} {
			d := newDriver(t, level)
			d.DeferTemporary()
			d.fill(parsePath(t, "a.others"), others, day())
			owned := protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: parsePath(t, "user")}
			d.must(set(t, "user", `1`), set(t, "a.owned", `1`), owned, set(t, "a.leased", `1`), owned, day(), set(t, "stays", `1`), owned,
				set(t, "a.leaving", `1`), protocol.Operation{Kind: protocol.OpOnLeave, Leave: []protocol.Operation{deletion("other")}},
				set(t, "a.owner", `1`), set(t, "dependent", `1`), protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: parsePath(t, "a.owner")})
			d.must(deletion("a"))
			got := slices.SortedFunc(slices.Values(d.State().Changes[0].AllBound()), slices.Compare)
			if fmt.Sprint(got) != want {
				t.Errorf("level %d, with %d other items: got %v, want %s", level, others, got, want)
			}
		}
	}
}
