package tree

// ElementsMoved reports whether two versions of an array differ by more than edits in place, or than elements
// that were added or removed at the end.
func (internals) ElementsMoved(old, next Item) bool {
	var key string
	var first Change
	for change := range DiffValues(old, next, nil) {
		if len(change.Path) == 0 { // the item itself was replaced
			return false
		}
		if change.Path[0] == key {
			continue
		}
		key = change.Path[0]
		a, inOld := old.Child(key)
		b, inNext := next.Child(key)
		switch {
		case !inOld || !inNext:
			return false // the common elements come first
		case old.Len() != next.Len():
			return true
		case !first.Old.Exists():
			first = Change{Old: a, New: b}
		case Internals.HaveEqualValues(a, first.New) || Internals.HaveEqualValues(b, first.Old):
			return true
		}
	}
	return false
}

// HaveEqualValues reports whether [DiffValues] finds no difference between two items.
func (internals) HaveEqualValues(a, b Item) bool {
	for range DiffValues(a, b, nil) {
		return false
	}
	return true
}
