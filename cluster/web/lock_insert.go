package web

import (
	"regexp"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Released clients join the queue of a lock with a plain POST of an item with a TTL, which cannot say that it
// is a lock. They must still get the lock at a quota or the memory limit, so the handler recognizes their
// requests and declares the lock for them:
//
//	client                                        key      value                delete-empty-parent
//	the protocol in docs/http-api.md              any      true                 yes
//	gstate lock of the second release, and        random   a leaf               yes
//	package client without the lock routes
//	gstate lock of the first release              random   "HOST, process N: "  no
//
// Nothing else gets the room, in particular not a session that a login handler stores under a random key.
// This list is closed: a new client uses the lock routes, or the operation "consume".

var (
	// randomKey matches the results of crypto/rand.Text.
	randomKey = regexp.MustCompile(`^[A-Z2-7]{26,64}$`)
	// commandHolder matches the value with which the lock command describes itself.
	commandHolder = regexp.MustCompile(`^[^,]{1,255}, process [0-9]+: `)
)

// declareInsertedLock returns the operations to add to the insert of value: the declaration of the parent if
// the request joins a lock, and otherwise none. The declaration never makes the insert fail.
func (c *call) declareInsertedLock(value tree.Value) []cluster.Op {
	if len(c.path) < 2 || c.ttl == 0 || c.ephemeral != 0 || c.owner != nil {
		return nil
	}
	lock, random := c.path[:len(c.path)-1], randomKey.MatchString(c.path[len(c.path)-1])
	joins := random && commandHolder.MatchString(value.Str())
	if c.deleteEmptyParent {
		joins = value.Bool() || random && isLeaf(value)
	}
	if !joins || !c.rights(Write, lock) {
		return nil
	}
	declared := recipe.MutexAt(lock)
	declared.Optional = true
	return []cluster.Op{cluster.Consume(declared)}
}

func isLeaf(value tree.Value) bool { return value.Kind() != tree.Object && value.Kind() != tree.Array }
