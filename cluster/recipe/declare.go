package recipe

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// The kinds with which the recipes declare their paths; see [cluster.Node.Declarations].
const (
	// KindLock is the kind of a [Mutex], an [RWMutex] and an [Election]. They are one protocol, which
	// the HTTP lock routes and the gstate lock command share.
	KindLock       = "lock"
	KindSemaphore  = "semaphore"
	KindBarrier    = "barrier"
	KindMembers    = "members"
	KindPartitions = "partitions"
	KindQueue      = "queue"
	KindSchedule   = "schedule"
	KindReaction   = "reaction"
	KindCounter    = "counter"
	KindIDs        = "ids"
)

// LockAt describes the lock at path to [cluster.Consume]. It is for code that writes the entries of a
// lock itself, and shares the lock with a [Mutex].
func LockAt(path tree.Path) cluster.Recipe { return lockAt(path, true) }

// lockAt describes a lock. records reports that its entries may be objects or arrays, as in an election.
// Those of other locks are leaves, which tells a lock from a collection of sessions.
func lockAt(path tree.Path, records bool) cluster.Recipe {
	return declaration(path, KindLock, cluster.ClassLive, func(e cluster.Existing) bool {
		// Even a declared lock is examined, because a child that never expires would block it for good.
		for key, child := range e.Item.Children() {
			random := isRandomKey(key) && (records || child.IsLeaf())
			if random && e.Declared {
				continue
			}
			if !e.Leased(key) || !random && child.Kind() != tree.Bool && !e.Declared && !e.DeletedWhenEmpty() {
				return false
			}
		}
		return e.Item.Kind() == tree.Object
	})
}

// isRandomKey reports whether key can be a result of crypto/rand.Text.
func isRandomKey(key string) bool {
	const minLength = 26
	return len(key) >= minLength && !strings.ContainsFunc(key, func(c rune) bool { return (c < 'A' || c > 'Z') && (c < '2' || c > '7') })
}

func declaration(path tree.Path, kind string, class cluster.Class, accepts func(cluster.Existing) bool) cluster.Recipe {
	return cluster.Recipe{Path: slices.Clone(path), Kind: kind, Class: class, Accepts: accepts}
}

// layout describes the objects that a recipe stores below its path. Each key has a test for the children of
// its object.
type layout map[string]func(child tree.Item) bool

// accepts implements cluster.Recipe.Accepts. An undeclared item must be empty, or have at least one of the
// objects. Programs may have stored other children beside them.
func (l layout) accepts(e cluster.Existing) bool {
	if e.Item.Kind() != tree.Object {
		return false
	}
	if e.Declared || e.Item.Len() == 0 {
		return true
	}
	found := false
	for key, own := range l {
		object, exists := e.Item.Child(key)
		if exists && object.Kind() != tree.Object || object.Len() > 0 && !anyOfFirst(object, own) {
			return false
		}
		found = found || exists
	}
	return found
}

// anyOfFirst reports whether own accepts one of the first children of object. One bad item must not
// make a recipe's path unusable, and a large one must not make each write slow.
func anyOfFirst(object tree.Item, own func(tree.Item) bool) bool {
	const examined = 64
	for i := range min(object.Len(), examined) {
		if own(childAt(object, i)) {
			return true
		}
	}
	return false
}

// withField returns a test for objects that have one of the given fields.
func withField(names ...string) func(tree.Item) bool {
	return func(item tree.Item) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			_, ok := item.Child(name)
			return ok
		})
	}
}

// withKey returns a test for items with one of the given keys.
func withKey(keys ...string) func(tree.Item) bool {
	return func(item tree.Item) bool { return slices.Contains(keys, item.Key()) }
}

func hasRandomKey(item tree.Item) bool { return isRandomKey(item.Key()) }

// optional returns r for a write that must not fail if the path has another use, because it only keeps or
// returns what the caller already holds.
func optional(r cluster.Recipe) cluster.Recipe {
	r.Optional = true
	return r
}

// errUsable ends the transaction of checkPath without a write.
var errUsable = errors.New("the path is usable")

// checkPath fails if the path of r has another use. It is for calls that would otherwise wait without writing,
// and contacts the cluster only if the item in t looks wrong.
func checkPath(ctx context.Context, node Node, r cluster.Recipe, t *tree.Tree) error {
	if item, exists := t.Get(r.Path); !exists || r.Accepts(cluster.Existing{Item: item}) {
		return nil
	}
	_, err := node.Transact(ctx, func(tx *cluster.Tx) error { return cmp.Or(tx.Do(cluster.Declare(r)), errUsable) })
	if errors.Is(err, errUsable) {
		return nil
	}
	return err
}
