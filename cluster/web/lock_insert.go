package web

import (
	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// declareInsertedLock returns the operations to add to the insert of value: the declaration of the parent if
// the request joins a lock, and otherwise none. The declaration never makes the insert fail.
//
// A client that follows the lock protocol in docs/http-api.md sends a plain POST, which cannot say that it is a lock.
// It must still get the lock at a quota or the memory limit. No other form gets that room, in particular not a session.
func (c *call) declareInsertedLock(value tree.Value) []cluster.Op {
	if len(c.path) < 2 || c.ttl == 0 || c.ephemeral != 0 || c.owner != nil || !c.deleteEmptyParent || !value.Bool() {
		return nil
	}
	declared := recipe.MutexAt(c.path[:len(c.path)-1]) // delete-empty-parent needs write permission there
	declared.Optional = true
	return []cluster.Op{cluster.Consume(declared)}
}
