package owned

import "example.com/gstate/tree"

// The CouchDB API stores a database's local documents at LocalsKey.NAME, and the copies of its histories at
// LocalsKey.KnownKey.NAME, both beside the database.
const (
	LocalsKey = "_local"
	KnownKey  = "_known"
)

// DatabaseOf returns the CouchDB database whose local documents or copies would be at path, or nil.
func DatabaseOf(path tree.Path) tree.Path {
	n := len(path)
	switch {
	case n >= 3 && path[n-3] == LocalsKey && path[n-2] == KnownKey:
		return path[:n-3].Child(path[n-1])
	case n >= 2 && path[n-2] == LocalsKey:
		return path[:n-2].Child(path[n-1])
	}
	return nil
}
