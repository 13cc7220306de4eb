package tree

// Keys returns the pattern of a Group from Internals.ParseGroup as a path, in which each wildcard is the key "*".
// Bit i of wildcards is set if key i is one.
func (g Group) Keys() (keys Path, wildcards uint64) {
	keys = g.Root()
	for _, s := range g.match[:max(len(g.match)-1, 0)] { // the last segment matches the entries
		if s.wild == anyKey {
			s.key, wildcards = anyKeyText, wildcards|1<<len(keys)
		}
		keys = append(keys, s.key)
	}
	return keys, wildcards
}
