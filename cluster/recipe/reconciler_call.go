package recipe

import (
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

// Reconciliation is one call of a [Reconciler]'s function. Its [Partition] provides the fencing condition and token, which
// hold while the instance owns the entry's partition. Its methods are safe for concurrent use until the function returns.
//
// A unit test may pass a literal Reconciliation to the function. After and DependOn then do nothing, the channel of
// Stopping is never closed, Index and Token are 0, and Update and Transact fail with [cluster.ErrInvalid].
type Reconciliation[T any] struct {
	Partition
	// Key is the entry's key in the Map or the Group.
	Key string
	// Value is the entry's value when the call began, if Exists is true. Update and Transact do not change it.
	Value T
	// Exists is false if the entry has been deleted.
	Exists bool

	node Node
	ref  cluster.Ref[T]
	call *reconcileCall
}

// reconcileCall is the state of one call that does not depend on the type of the entries.
type reconcileCall struct {
	key   string
	path  tree.Path
	owner *reconciledPartition
	// start is the tree from which the call has its value, and item the entry in it.
	start *tree.Tree
	item  tree.Item

	// changed reports that another writer has changed the entry, and dependencyChanged that a dependency has changed.
	changed, dependencyChanged atomic.Bool
	// While updating is set, the run cannot tell this call's write from another, and leaves that to transact and to
	// the end of the call. lastWrite is the last element of writes, or 0.
	updating  atomic.Bool
	lastWrite atomic.Uint64

	// updates serializes the calls of Update and Transact, and guards the next three fields.
	updates sync.Mutex
	// known is the entry if only this call has written it. It is set once hasUpdated is.
	known      tree.Item
	hasUpdated bool
	// writes has the revisions of the call's updates.
	writes []uint64

	// mu guards the requests below.
	mu           sync.Mutex
	dependencies []tree.Path
	after        time.Duration
	hasAfter     bool
}

// call decodes the entry and calls reconcile.
func (r *Reconciler[T]) call(c *reconcileCall, reconcile func(context.Context, *Reconciliation[T]) error) (err error) {
	entry := &Reconciliation[T]{
		Partition: c.owner.Partition, Key: c.key, Exists: c.item.Exists(), node: r.node, ref: r.collection.Ref(c.key), call: c,
	}
	if entry.Exists {
		entry.Value, err = codec.Decode[T](c.item)
	}
	if err != nil {
		return err
	}
	return reconcile(c.owner.ctx, entry)
}

// Path returns the entry's path, which the caller may modify. For the Group "tenants.*.apps", Path()[1] is the tenant.
// For a literal Reconciliation, it parses Key as the key of a Group, or returns Key as the only element if that fails.
func (r *Reconciliation[T]) Path() tree.Path {
	if r.call != nil {
		return slices.Clone(r.call.path)
	}
	if path, err := tree.ParsePath(r.Key); err == nil {
		return path
	}
	return tree.Path{r.Key}
}

// Diff lists the entries that need a call. Unlike [tree.Group.Diff], it includes a new entry with its predecessor's value.
func (s entrySet) Diff(old, now tree.Item) iter.Seq[tree.ChildChange] { return s.DiffItems(old, now) }

// compareWithKnown notes a change by another writer. The caller holds updates.
func (c *reconcileCall) compareWithKnown(stored tree.Item) {
	if stored.Exists() != c.item.Exists() || differ(c.known, stored) {
		c.changed.Store(true)
	}
}

// observe notes that the entry has changed to item, unless this call may have written that. A deletion or
// a creation always counts.
func (c *reconcileCall) observe(item tree.Item) {
	if !item.Exists() || item.Created() != c.item.Created() || !c.updating.Load() && item.Newest() > c.lastWrite.Load() {
		c.changed.Store(true)
	}
}

// DependOn requests another call when the value at path changes, appears or vanishes. That includes a change since this
// call began, so you may read the item before or after DependOn. The request holds until the entry's next call, also if this
// call fails, so repeat it in each call. It has no effect for a deleted entry. DependOn does not block.
//
// A change below path counts too, except for this call's own Update or Transact of the entry. Name the narrowest path: if
// it contains other entries, each of their updates causes a call. Links are not followed.
func (r *Reconciliation[T]) DependOn(path tree.Path) {
	c := r.call
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Exists && !path.HasPrefix(c.path) {
		c.dependencies = append(c.dependencies, slices.Clone(path))
	}
}

// After requests another call, at the latest d after this one has returned, without counting as a failure. Of several requests the
// shortest holds. If the call fails, the back-off applies instead. After does not block.
func (r *Reconciliation[T]) After(d time.Duration) {
	if r.call != nil {
		r.call.postpone(d)
	}
}

// Stopping returns a channel that is closed when the function should finish its current step and return, which
// is when [ReconcilerConfig.Grace] begins.
func (r *Reconciliation[T]) Stopping() <-chan struct{} {
	if r.stopping == nil {
		return nil
	}
	return r.stopping.Done()
}

// missedChange reports whether anything but the call's own updates has changed the value at path between the call's start
// and the tree end. The call may have read any version in between, so a change that was undone counts. The caller holds updates.
func (c *reconcileCall) missedChange(node Node, path tree.Path, end *tree.Tree) bool {
	since := c.start.Revision()
	if !writtenAfter(end, path, since) {
		return false
	}
	old, _ := c.start.Get(path)
	now, _ := end.Get(path)
	if ownWrites := len(c.writes) > 0 && c.path.HasPrefix(path); !ownWrites && differ(old, now) {
		return true
	}
	for event, err := range node.Watch(c.owner.ctx, tree.Subtree(path), cluster.Since(since), cluster.EveryChange(), cluster.OnlyChanges()) {
		switch {
		case err != nil || event.Reset:
			return true
		case event.Synced:
			return false
		case !slices.Contains(c.writes, event.Revision):
			return true
		}
	}
	return true
}

// writtenAfter reports whether the item at path in t may have been written or deleted after a revision.
func writtenAfter(t *tree.Tree, path tree.Path, revision uint64) bool {
	item := t.Root()
	for _, key := range path {
		child, exists := item.Child(key)
		if !exists {
			return item.Modified() > revision // the loss of a child modifies its parent
		}
		item = child
	}
	return item.Newest() > revision
}
