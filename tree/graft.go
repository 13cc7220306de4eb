package tree

// Graft makes the item at p the one that from has there, with its descendants and their metadata, or
// removes it if from has none. Missing ancestors are created as by [Edit.Set]. It takes time proportional
// to the length of p, so a large change can be built elsewhere, on the result of Internals.Extract.
//
// Graft commits pending operations and begins a change, which later operations join. That change gets
// the revision of from, or the next one if that is higher, and from should have been modified at it.
// The graft is not recorded in the journal; see Internals.JournalDiff. p must be valid.
func (internals) Graft(e *Edit, p Path, from *Tree) {
	before, _ := e.Commit()
	e.revision, e.changed = max(before+1, from.revision)-1, true
	switch item := from.root.descend(p); {
	case len(p) == 0:
		e.root = item
	case item == nil:
		e.remove(p)
	default:
		if _, exists := e.Get(p); !exists {
			e.write(p, Value{}, true)
		}
		e.root = e.root.with(e.owner, p, item)
	}
}
