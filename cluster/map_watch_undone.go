package cluster

import "example.com/gstate/tree"

// The pages of a list can have later revisions than the one from which its watch resumes. If an entry has changed and
// changed back since that revision, a page may show the state in between, and the net change would not correct it.
// A typed watch therefore reports each changed entry at least once: it ends an event early, just before a
// change would cancel one that is still unreported.

// undoDetector finds those changes while a watch resumes.
type undoDetector struct {
	// reported has the last reported item of each entry that has changed since the last event.
	reported map[string]tree.Item
	// shown has the entries that have ended an event early. Once is enough for each.
	shown map[string]bool
}

// newUndoTest is watchOptions.newUndoTest.
func (w *entryIteration) newUndoTest(events entryEvents) undoTest {
	var detector undoDetector
	return func(before, after tree.Item) bool { return w.undoes(&detector, events, before, after) }
}

func (w *entryIteration) undoes(detector *undoDetector, events entryEvents, before, after tree.Item) bool {
	if w.isMap {
		before, after = objectOnly(before), objectOnly(after)
	}
	err := w.compile(events)
	if err != nil {
		return true // the event reports the error
	}
	var changes []entryChange
	for child := range w.entries.Diff(before, after) {
		was, is, err := w.selected(child)
		if err != nil {
			return true
		}
		if was.Exists() || is.Exists() {
			changes = append(changes, entryChange{child.Key, was, is})
		}
	}
	return detector.add(changes)
}

// entryChange is a change of one entry. An item that is missing, or that the filter rejects, is the zero Item.
type entryChange struct {
	key     string
	was, is tree.Item
}

// add records the changes of one revision, and reports whether an event must precede them.
func (d *undoDetector) add(changes []entryChange) (undoes bool) {
	if d.reported == nil {
		d.reported, d.shown = map[string]tree.Item{}, map[string]bool{}
	}
	for _, c := range changes {
		reported, changed := d.reported[c.key]
		if changed && !d.shown[c.key] && sameContent(reported, c.is) {
			undoes, d.shown[c.key] = true, true
		}
	}
	if undoes {
		d.reported = map[string]tree.Item{} // clear would take as long as the map once was large
	}
	for _, c := range changes {
		_, changed := d.reported[c.key]
		if !changed {
			d.reported[c.key] = c.was
		}
	}
	return undoes
}

// sameContent reports whether two items are both missing or have equal values. It skips the parts that they share.
func sameContent(a, b tree.Item) bool {
	if a.Exists() != b.Exists() || replaced(a, b) {
		return false
	}
	for range tree.Internals.ChildrenOf(nil).Diff(a, b) {
		return false
	}
	return true
}
