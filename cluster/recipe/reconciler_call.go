package recipe

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/nodeapi"
	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

// Reconciliation is one call of a [Reconciler]'s function. Its [Partition] provides the fencing condition and token, which
// hold while the instance owns the entry's partition. Its methods are safe for concurrent use until the function returns.
type Reconciliation[T any] struct {
	Partition
	// Key is the entry's key in the Map or the Group.
	Key string
	// Value is the entry's value when the call began, if Exists is true. Update does not change it.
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
	// While updating is set, the run cannot tell this call's write from another, and leaves that to Update and to
	// the end of the call. lastWrite is the last element of writes, or 0.
	updating  atomic.Bool
	lastWrite atomic.Uint64

	// updates serializes the calls of Update, and guards the next three fields.
	updates sync.Mutex
	// known is the entry's value if only this call has written it. It is set once hasUpdated is.
	known      tree.Value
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

// Update changes the entry as [cluster.Ref.Update] does, and blocks and fails likewise. It fails with [ErrLost] once the
// instance no longer owns the entry. change gets the current value, which can be newer than Value, and must not call Update.
//
// This write causes no further call for the entry, and does not end its back-off. Any other write does, even one that
// came just before. If change leaves the value as it is, Update writes nothing, renews no TTL and needs no quorum.
//
// Update may still write an unchanged value whose encoding varies, as when MarshalJSON adds a nonce or lists a slice
// in random order. Two reconcilers of such an entry then trigger each other without end. With such a type, call Update
// only if there is something to change.
func (r *Reconciliation[T]) Update(ctx context.Context, change func(T) (T, error), conditions ...cluster.Condition) (uint64, error) {
	c := r.call
	c.updates.Lock()
	defer c.updates.Unlock()
	if !c.hasUpdated {
		c.known, c.hasUpdated = c.item.Value(), true
	}
	c.updating.Store(true)
	defer c.updating.Store(false)

	// Transact would confirm the lack of a write with a quorum. That is needless here, because a write that this node
	// has not applied yet causes another call. ErrUnchanged skips the confirmation.
	var written tree.Value
	var unchangedAt uint64
	result, err := r.node.Transact(ctx, func(tx *cluster.Tx) error {
		stored, exists := tx.Get(c.path)
		c.compareWithKnown(stored, exists)
		if err := r.ref.UpdateIn(tx, change, append(slices.Clip(conditions), r.Condition())...); err != nil {
			return err
		}
		written, _ = tx.Get(c.path)
		// The encoding of an unchanged value can differ, as when MarshalJSON lists a Go map.
		if !written.Equal(stored) && !preserve.NewReader[T](written, tree.ValueOf).Shuffled(stored, written) {
			return nil
		}
		unchangedAt = tx.Revision()
		return nodeapi.ErrUnchanged
	})
	switch {
	case unchangedAt != 0:
		return unchangedAt, nil
	case err == nil:
		c.known, c.writes = written, append(c.writes, result.Revision)
		c.lastWrite.Store(result.Revision)
	}
	return result.Revision, err
}

// compareWithKnown notes a change by another writer. The caller holds updates.
func (c *reconcileCall) compareWithKnown(stored tree.Value, exists bool) {
	if exists != c.item.Exists() || !stored.Equal(c.known) {
		c.changed.Store(true)
	}
}

// observe notes that the entry has changed to item, unless this call may have written that.
func (c *reconcileCall) observe(item tree.Item) {
	if !c.updating.Load() && (!item.Exists() || item.Newest() > c.lastWrite.Load()) {
		c.changed.Store(true)
	}
}

// DependOn requests another call when the value at path changes, appears or vanishes. That includes a change since this
// call began, so you may read the item before or after DependOn. The request holds until the entry's next call, also if this
// call fails, so repeat it in each call. It has no effect for a deleted entry. DependOn does not block.
//
// A change below path counts too, except for this entry's own [Reconciliation.Update]. Name the narrowest path: if
// it contains other entries, each of their updates causes a call. Links are not followed.
func (r *Reconciliation[T]) DependOn(path tree.Path) {
	c := r.call
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Exists && !path.HasPrefix(c.path) {
		c.dependencies = append(c.dependencies, slices.Clone(path))
	}
}

// After requests another call, at the latest d after this one has returned, without counting as a failure. Of several requests the
// shortest holds. If the call fails, the back-off applies instead. After does not block.
func (r *Reconciliation[T]) After(d time.Duration) {
	c := r.call
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasAfter || d < c.after {
		c.after, c.hasAfter = max(d, 0), true
	}
}

// Stopping returns a channel that is closed when the function should finish its current step and return, which
// is when [ReconcilerConfig.Grace] begins.
func (r *Reconciliation[T]) Stopping() <-chan struct{} { return r.stopping.Done() }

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
