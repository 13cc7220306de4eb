package cluster

import (
	"context"
	"math/bits"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// ownReasons returns the reasons of e without those that only the changes of other items have. The watch of the subtree
// adds up the reasons of all its changes, so the history has to tell them apart if an event has several.
func (w *entryIteration) ownReasons(ctx context.Context, e Event) Reasons {
	if bits.OnesCount8(uint8(e.Reasons)) <= 1 || e.quietUntil+1 >= e.Revision {
		return e.Reasons
	}
	paths := w.filter.changedPaths(w.entries, e.before.Item(), e.result.Item())
	if len(paths) == 0 { // the event is about the item of the map
		return e.Reasons
	}
	affects := func(write tree.Write) bool {
		return len(write.Path) >= len(paths[0]) || slices.ContainsFunc(paths, func(path tree.Path) bool {
			_, affected := write.Narrow(path)
			return affected
		})
	}
	ctx, session := w.node.history.Begin(ctx)
	defer session.End()
	own := reasonsOf(e.Expelled).With(fsm.ReasonRestore)
	// After an error, the event has the reasons that are known to be its own.
	_, _ = session.Any(ctx, e.quietUntil, e.Revision, paths, func(change fsm.Change) bool {
		if change.Reasons&^own != 0 && (len(change.Writes) == 0 || slices.ContainsFunc(change.Writes, affects)) {
			own |= change.Reasons
		}
		return e.Reasons&^own == 0
	})
	return e.Reasons & own
}
