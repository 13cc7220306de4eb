package cluster

import (
	"math/bits"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// ownReasons returns the reasons of e without those that only the changes of other items have. The watch of the subtree
// adds up the reasons of all its changes, so the recent changes have to tell them apart if an event has several.
// Without those changes, only the event's own entries and deletions count, and they do not show whether a write was a transaction.
func (w *entryIteration) ownReasons(e Event) Reasons {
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
	own := reasonsOf(e.Expelled).With(fsm.ReasonRestore)
	// The stored history can be on another node, and a consumer that lags must not also wait for that.
	known := w.node.history.VisitRecent(e.quietUntil, e.Revision, paths, func(change *fsm.Change) bool {
		if change.Reasons&^own != 0 && slices.ContainsFunc(change.Writes, affects) {
			own |= change.Reasons
		}
		return e.Reasons&^own != 0
	})
	if known {
		return e.Reasons & own
	}
	own &= e.Reasons
	written := e.Reasons.Has(ReasonWrite) || e.Reasons.Has(ReasonTransaction)
	if written && e.writesAny(w.entries.Root(), paths) {
		own = own.With(ReasonWrite)
	}
	return own
}

// writesAny reports whether one of the changed entries at paths owes its last change to no deletion in e.Expelled.
// root is the watched path.
func (e Event) writesAny(root tree.Path, paths []tree.Path) bool {
	deleted, revisions := map[string]bool{}, map[uint64]bool{}
	for _, gone := range e.Expelled {
		deleted[gone.Path.String()], revisions[gone.Revision] = true, true
	}
	return slices.ContainsFunc(paths, func(path tree.Path) bool {
		entry := e.result.Item()
		for _, key := range path[len(root):] {
			entry, _ = entry.Child(key)
		}
		if entry.Exists() {
			return !revisions[entry.Newest()]
		}
		for n := range path {
			if deleted[path[:n+1].String()] {
				return false
			}
		}
		return true
	})
}
