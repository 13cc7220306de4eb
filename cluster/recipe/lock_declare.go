package recipe

import (
	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// MutexAt is like [LockAt], for code whose entries are leaves, as those of a [Mutex] are. Unlike LockAt, it
// does not take a collection of leased records with random keys, such as sessions, for an election.
func MutexAt(path tree.Path) cluster.Recipe { return lockAt(path, false) }
