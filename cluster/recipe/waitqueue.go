package recipe

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/nodeapi"
	"example.com/gstate/tree"
)

// waitQueue is a FIFO wait queue. Each waiter owns one leased entry, and entries are ordered by creation
// revision. Advancing needs no write: a waiter watches for the deletion of earlier entries. Keys are
// unique, so a deleted entry never reappears.
type waitQueue struct {
	node Node
	// leases tells the entries from other children of path.
	leases *nodeapi.Adapter
	// recipe describes the recipe, whose path is path or its parent.
	recipe cluster.Recipe
	path   tree.Path
	ttl    time.Duration
	// operation names the operation in errors.
	operation string
	// cleanup is appended to each write that adds an entry, so that the cluster deletes the recipe's
	// items along with the last entry.
	cleanup []cluster.Op
}

// queueEntry is one entry of a wait queue.
type queueEntry struct {
	key     string
	created uint64
	value   tree.Value
}

// admitFunc decides whether a waiter must keep waiting, given the entries ahead of it, oldest first. If so, it
// also returns the query to watch.
type admitFunc func(before []queueEntry) (watch tree.Query, wait bool)

func newWaitQueue(node Node, r cluster.Recipe, ttl time.Duration, op string) (waitQueue, error) {
	path := r.Path
	ttl, err := validateLeased(node, path, ttl)
	l := waitQueue{node: node, leases: nodeapi.Adapt(node), recipe: r, path: path, ttl: ttl, operation: op, cleanup: deleteWhenEmpty(path)}
	return l, wrap("new "+op, path, err)
}

// wrap prefixes err with the operation and the path. It returns nil if err is nil.
func wrap(op string, path tree.Path, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %v: %w", op, path, err)
}

// enter joins the queue and blocks until admit accepts the caller. The operations in more are applied
// atomically with the join. If the lease is lost while waiting, enter rejoins at the back.
func (l waitQueue) enter(ctx context.Context, value any, admit admitFunc, more ...cluster.Op) (*Held, error) {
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
		held := &Held{joined}
		if err = l.await(ctx, held, admit); err == nil {
			joined.endWhenBroken()
			return held, nil
		}
		joined.abandon()
		if !errors.Is(err, ErrLost) {
			return nil, wrap(l.operation, l.path, err)
		}
	}
}

// await blocks until admit accepts the entry. It fails if ctx is done or the lease is lost.
func (l waitQueue) await(ctx context.Context, held *Held, admit admitFunc) error {
	ctx, stop := mergeContexts(ctx, held.lease.ctx)
	defer stop()
	for {
		watch, wait := l.decide(held.lease, admit)
		if !wait {
			held.lease.Check()
			return context.Cause(held.lease.ctx)
		}
		if err := l.awaitChange(ctx, watch, held.lease, admit); err != nil {
			return err
		}
	}
}

// awaitChange blocks until admit accepts the entry or returns a different query to watch.
func (l waitQueue) awaitChange(ctx context.Context, watch tree.Query, entry *lease, admit admitFunc) error {
	for _, err := range l.node.Watch(ctx, watch, cluster.OnlyChanges()) {
		if err != nil {
			return err
		}
		if next, wait := l.decide(entry, admit); !wait || next.String() != watch.String() {
			break
		}
	}
	return nil
}

// all returns the queue's entries in t, oldest first.
func (l waitQueue) all(t *tree.Tree) []queueEntry {
	item, _ := t.Get(l.path)
	entries := make([]queueEntry, 0, item.Len())
	for key, child := range item.Children() {
		if l.leases.IsEntry(l.path, child) {
			entries = append(entries, queueEntry{key, child.Created(), child.Value()})
		}
	}
	slices.SortFunc(entries, func(a, b queueEntry) int { return cmp.Compare(a.created, b.created) })
	return entries
}

// occupied reports whether the local tree has an entry.
func (l waitQueue) occupied() bool {
	item, _ := l.node.Tree().Get(l.path)
	for _, child := range item.Children() {
		if l.leases.IsEntry(l.path, child) {
			return true
		}
	}
	return false
}

// decide calls admit with the entries ahead of entry. The local tree has applied the entry's creation, so
// it has every earlier entry that still exists, and possibly some that are deleted by now. If entry itself
// is missing, its position means nothing: decide marks its lease as lost, which ends the wait.
func (l waitQueue) decide(entry *lease, admit admitFunc) (watch tree.Query, wait bool) {
	entries := l.all(l.node.Tree())
	n := slices.IndexFunc(entries, func(p queueEntry) bool { return p.created == entry.token })
	if n < 0 {
		entry.lose(errDeleted)
		return tree.Query{}, false
	}
	return admit(entries[:n])
}

// watch returns the query for one entry.
func (l waitQueue) watch(p queueEntry) tree.Query { return tree.Subtree(l.path.Child(p.key)) }

// first admits the waiter at the head of the queue. Every other waiter watches only its predecessor, so a
// release wakes one waiter.
func (l waitQueue) first(before []queueEntry) (tree.Query, bool) {
	if len(before) == 0 {
		return tree.Query{}, false
	}
	return l.watch(before[len(before)-1]), true
}

// watchAll returns a query whose result changes whenever an entry is added or deleted.
func (l waitQueue) watchAll() tree.Query {
	keys, err := tree.NewQuery(map[string]any{"_": "$key"})
	if err != nil {
		panic(err) // the shape is constant
	}
	return keys.At(l.path)
}
