package tree

// Depth returns the number of keys in the path of an entry. It is exported for gstate's own packages.
func (g Group) Depth() int { return len(g.at) + max(len(g.match), 1) }

// ToWildcard returns p with the keys that the pattern has from there to its next wildcard. p must be [Group.Root], or
// lead from there to an entry's parent. It is exported for gstate's own packages.
func (g Group) ToWildcard(p Path) Path {
	for _, next := range g.match[len(p)-len(g.at):] {
		if next.wild != oneKey {
			break
		}
		p = p.Child(next.key)
	}
	return p
}
