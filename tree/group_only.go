package tree

// Only returns r, a result of the [Subtree] at [Group.Root], with only the entries that keep accepts and their ancestors.
// It is an object if r exists, and nil if r is nil. keep gets the items that [ChildChange.Items] would return.
//
// If other is not nil, Only also omits the children that r shares with that result. It then takes time proportional
// to the entries in the children that differ, and otherwise to all entries.
func (g Group) Only(r, other *Result, keep func(entry Item) bool) *Result {
	if r == nil || !r.Exists() {
		return r
	}
	all, edit := r.Item().record(), sliceEdit{owner: new(owner)}
	edit.root = edit.newParent(all.key)
	// visit finds the entries below a child of all.
	visit := func(child, _ *record) bool {
		switch {
		case child == nil:
		case g.match != nil:
			m := pairPatternWalker{pattern: g.match, visit: func(path Path, entry, _ *record) bool {
				if keep(Item{rec: entry}) {
					edit.set(path, all.descend(path))
				}
				return true
			}}
			m.item(child, nil, g.match.start(), nil)
		case all.kind() == Object && keep(Item{rec: child}):
			edit.set(Path{child.key}, child)
		}
		return true
	}
	var shared *record
	if other != nil && other.Item().Kind() == all.kind() {
		shared = other.Item().record()
	}
	if !all.isLeaf() {
		pairs(all, shared, visit)
	}
	return &Result{query: r.query, root: newPart(nil, edit.root)}
}
