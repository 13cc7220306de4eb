package revert

import "example.com/gstate/tree"

// pathSet is a set of paths.
type pathSet map[string]bool

func newPathSet(paths []tree.Path) pathSet {
	s := make(pathSet, len(paths))
	for _, path := range paths {
		s.add(path)
	}
	return s
}

func (s pathSet) add(path tree.Path) { s[path.String()] = true }

func (s pathSet) has(path tree.Path) bool { return len(s) > 0 && s[path.String()] }

// covers reports whether the set has path or one of its ancestors.
func (s pathSet) covers(path tree.Path) bool {
	for n := range path {
		if s.has(path[:n+1]) {
			return true
		}
	}
	return false
}
