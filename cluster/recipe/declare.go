package recipe

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/internal/owned"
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
	KindIDs        = "ids"
	// KindCounter is the kind of a [Counter] that an earlier release has declared.
	KindCounter = "counter"
)

// LockAt describes the lock at path to [cluster.Consume]. It is for code that writes the entries of a
// lock itself, and shares the lock with a [Mutex].
func LockAt(path tree.Path) cluster.Recipe { return lockAt(path, true) }

// lockAt describes a lock. records reports that its entries may be objects or arrays, as in an election.
// Those of other locks are leaves, which tells a lock from a collection of sessions.
func lockAt(path tree.Path, records bool) cluster.Recipe {
	return declaration(path, KindLock, cluster.ClassLive, func(e cluster.Existing) bool {
		// This decides only whether the path may be used as a lock; owned.IsEntry decides who holds it.
		// Even a declared lock is examined, because a field that never expires would block an earlier release for good.
		for key, child := range e.Item.Children() {
			random := isRandomKey(key) && (records || child.IsLeaf())
			if random && e.Declared {
				continue
			}
			if !e.Leased(key) {
				// A copy of an entry outlives the declaration, and keeps the lock's marked container in place.
				copied := owned.LooksLikeEntry(key, child.IsLeaf()) && e.DeletedWhenEmpty()
				if !copied && !isNested(e, child) {
					return false
				}
			} else if !random && child.Kind() != tree.Bool && !e.Declared && !e.DeletedWhenEmpty() {
				return false
			}
		}
		return e.Item.Kind() == tree.Object && (e.Declared || storedKind(e.Item) == "")
	})
}

// isNested reports whether a child of e is another recipe, or an object that such a recipe has left.
func isNested(e cluster.Existing, child tree.Item) bool {
	return emptyObject(child) || e.Nested(child.Key()) || child.Len() > 0 && storedKind(child) != ""
}

func isRandomKey(key string) bool { return owned.IsRandomKey(key) }

func declaration(path tree.Path, kind string, class cluster.Class, accepts func(cluster.Existing) bool) cluster.Recipe {
	return cluster.Recipe{Path: slices.Clone(path), Kind: kind, Class: class, Accepts: accepts}
}

// layout describes the objects that a recipe stores below its path. Each key has a test for the children of
// its object.
type layout map[string]func(child tree.Item) bool

var (
	lineLayout       = layout{"line": hasRandomKey}
	barrierLayout    = layout{"waiting": hasRandomKey, "met": hasRandomKey}
	partitionsLayout = layout{"instances": withField("count"), "owners": func(claim tree.Item) bool { return claim.Kind() == tree.String }}
)

// acceptsAs returns cluster.Recipe.Accepts for the kind with the layout l. An undeclared object is refused only if it has
// other data under one of the recipe's keys, or is a recipe of another kind, which the declaration would shut out.
func (l layout) acceptsAs(kind string) func(cluster.Existing) bool {
	return func(e cluster.Existing) bool {
		if e.Declared || e.Item.Kind() != tree.Object {
			return e.Item.Kind() == tree.Object
		}
		for key, own := range l {
			if object, exists := e.Item.Child(key); exists && object.Kind() != tree.Object || object.Len() > 0 && !anyOfFirst(object, own) {
				return false
			}
		}
		stored := storedKind(e.Item)
		for key, want := range fieldKinds {
			if field, exists := e.Item.Child(key); exists && stored != kind && owned.IsPart(kind, key) && field.Kind() != want {
				return false
			}
		}
		isEntry := func(child tree.Item) bool { return hasRandomKey(child) && e.Leased(child.Key()) }
		return stored == kind || stored == "" && !anyOfFirst(e.Item, isEntry)
	}
}

// fieldKinds has the types of the recipes' children that no layout describes.
var fieldKinds = map[string]tree.Kind{
	queuelayout.Unique: tree.Object, "paused": tree.Int, queuelayout.Times: tree.Bytes, "requested": tree.Int, "cursor": tree.Int, "limit": tree.Int,
}

// foundIn reports whether item has an item of the layout.
func (l layout) foundIn(item tree.Item) bool {
	for key, own := range l {
		if object, _ := item.Child(key); anyOfFirst(object, own) {
			return true
		}
	}
	return false
}

// storedKind returns the kind of recipe whose items an undeclared item has, or "".
func storedKind(item tree.Item) string {
	switch {
	case queueLayout.foundIn(item):
		return KindQueue
	case scheduleLayout.foundIn(item):
		return KindSchedule
	case partitionsLayout.foundIn(item):
		return KindPartitions
	case barrierLayout.foundIn(item):
		return KindBarrier
	case lineLayout.foundIn(item) && withField("limit")(item):
		return KindSemaphore
	case lineLayout.foundIn(item):
		return KindReaction
	case anyOfFirst(item, isRegistration):
		return KindMembers
	}
	return ""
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
