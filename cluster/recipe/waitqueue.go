package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// waitQueue is a FIFO wait queue. Each waiter owns one leased entry, and entries are ordered by creation
// revision. Advancing needs no write: a waiter watches for the deletion of earlier entries. Keys are
// unique, so a deleted entry never reappears.
type waitQueue struct {
	node Node
	// recipe describes the recipe, whose path is path or its parent.
	recipe cluster.Recipe
	path   tree.Path
	ttl    time.Duration
	// operation names the operation in errors.
	operation string
	// cleanup is appended to each write that adds an entry, so that the cluster deletes the recipe's
	// items along with the last entry.
	cleanup []cluster.Op
	// readers and others are the callers that wait on this value.
	readers, others *localWaiters
}

// queueEntry is one entry of a wait queue.
type queueEntry struct {
	key     string
	created uint64
}

// isIn reports whether the item of the queue has the entry.
func (e queueEntry) isIn(queue tree.Item) bool {
	child, exists := queue.Child(e.key)
	return exists && child.Created() == e.created
}

func newWaitQueue(node Node, r cluster.Recipe, ttl time.Duration, op string) (waitQueue, error) {
	path := r.Path
	ttl, err := validateLeased(node, path, ttl)
	l := waitQueue{node: node, recipe: r, path: path, ttl: ttl, operation: op, cleanup: deleteWhenEmpty(path)}
	l.readers, l.others = new(localWaiters), new(localWaiters)
	return l, wrap("new "+op, path, err)
}

// enter joins the queue and blocks until rule admits the caller. The operations in more are applied
// atomically with the join. If the lease is lost while waiting, enter rejoins at the back.
func (l waitQueue) enter(ctx context.Context, value any, rule admission, more ...cluster.Op) (*Held, error) {
	more = slices.Concat(more, l.cleanup)
	for {
		joined, err := acquireLease(ctx, l.node, l.recipe, l.path.Child(rand.Text()), value, l.ttl, more...)
		if shouldRetry(ctx, l.ttl, &err) {
			continue
		}
		if err != nil {
			return nil, wrap(l.operation, l.path, err)
		}
		joined.startRefresh()
		if err = l.await(ctx, joined, rule); err == nil {
			joined.endWhenBroken()
			return &Held{joined}, nil
		}
		joined.abandon()
		if !errors.Is(err, ErrLost) {
			return nil, wrap(l.operation, l.path, err)
		}
	}
}

// await blocks until rule admits the entry. It fails if ctx is done or the lease is lost.
func (l waitQueue) await(ctx context.Context, entry *lease, rule admission) error {
	ctx, stop := ctxutil.Merge(ctx, entry.ctx)
	defer stop()
	local := l.others
	if rule.reader {
		local = l.readers
	}
	oldest, leave := local.join(entry.token)
	defer leave()
	select {
	case <-oldest:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	own := queueEntry{entry.path[len(entry.path)-1], entry.token}
	for {
		// The local tree has applied the entry's creation, so it has every earlier entry that still exists, and
		// possibly some that are deleted by now. If the entry itself is missing, its position means nothing.
		queue, _ := l.node.Tree().Get(l.path)
		if !own.isIn(queue) {
			entry.lose(errDeleted)
			return context.Cause(entry.ctx)
		}
		var b blockers
		wait := queue.Len() > rule.permits
		if wait {
			b, wait = l.blockersOf(local.candidates(queue, own), entry.token, rule)
		}
		if !wait {
			entry.Check()
			return context.Cause(entry.ctx)
		}
		if err := l.awaitBlockers(ctx, own, b); err != nil {
			return err
		}
	}
}

// oldest returns the first entry of the queue in t, or the zero Item.
func (l waitQueue) oldest(t *tree.Tree) (first tree.Item) {
	queue, _ := t.Get(l.path)
	for _, child := range queue.Children() {
		if (!first.Exists() || child.Created() < first.Created()) && isEntry(l.node, l.path, child) {
			first = child
		}
	}
	return first
}

// occupied reports whether the queue has an entry in the view of tx, so that the commit validates the result.
// The local tree, which may be newer, only serves to look up lifetimes.
func (l waitQueue) occupied(tx *cluster.Tx) bool {
	return slices.ContainsFunc(tx.Keys(l.path), func(key string) bool {
		if child, exists := l.node.Tree().Get(l.path.Child(key)); exists {
			return isEntry(l.node, l.path, child)
		}
		value, _ := tx.Get(l.path.Child(key))
		return owned.MayHaveBeenEntry(key, value.Kind() != tree.Object && value.Kind() != tree.Array)
	})
}
