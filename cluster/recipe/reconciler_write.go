package recipe

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/tree"
)

var (
	errNoCall    = fmt.Errorf("%w: the Reconciliation does not come from Reconciler.Run; test its writes with package clustertest", cluster.ErrInvalid)
	errEntryGone = fmt.Errorf("%w: the entry of this call was deleted", cluster.ErrNotFound)
	errChecked   = errors.New("the conditions hold")
)

// Update changes the entry as [cluster.Ref.Update] does, and blocks and fails likewise. It fails with [ErrLost] once the
// instance no longer owns the entry. change gets the current value, which can be newer than Value, and must not call
// Update or Transact.
//
// Update fails with [cluster.ErrNotFound] if the entry has been deleted by the time the write is applied, even if its key
// has a new entry. That entry gets its own call. A Put, a restore or a revert that overwrites an entry only changes it.
//
// This write causes no further call for the entry, and does not end its back-off. Any other write causes a call, even one that
// came just before. If change leaves the value as it is, Update writes nothing, renews no TTL and needs no quorum.
//
// Update may still write an unchanged value whose encoding varies, as when MarshalJSON adds a nonce or lists a slice
// in random order. Two reconcilers of such an entry then trigger each other without end. With such a type, call Update
// only if there is something to change.
func (r *Reconciliation[T]) Update(ctx context.Context, change func(T) (T, error), conditions ...cluster.Condition) (uint64, error) {
	if r.call == nil {
		return 0, wrap("update", r.Path(), errNoCall)
	}
	// Transact would confirm the lack of a write with a quorum. That is needless here, because a write that this node
	// has not applied yet causes another call. ErrUnchanged skips the confirmation.
	var unchangedAt uint64
	result, err := r.call.transact(ctx, r.node, false, func(tx *cluster.Tx) error {
		// A resync updates every entry, and guard would add a fifth to its allocations. UpdateIn checks the ownership itself.
		if !r.call.hasSameEntry(tx, r.node.Tree()) {
			if err := r.call.guard(tx, "update"); err != nil {
				return err
			}
		}
		stored := r.call.entryIn(tx, r.node)
		err := r.ref.UpdateIn(tx, change, append(slices.Clip(conditions), r.Condition())...)
		if err != nil || recordsDiffer(codec.TypeFor[T](), stored, r.call.entryIn(tx, r.node)) {
			return err
		}
		unchangedAt = tx.Revision()
		return nodehook.ErrUnchanged
	})
	if unchangedAt != 0 {
		return unchangedAt, nil
	}
	return result.Revision, err
}

// recordsDiffer reports whether two versions of an entry differ in more than their encoding. That of an unchanged value
// can vary, as when MarshalJSON lists a Go map.
func recordsDiffer(typ codec.Type, stored, written tree.Item) bool {
	if !differ(stored, written) {
		return false
	}
	before, after := record.Of(stored, typ.Reflect()).Value, record.Of(written, typ.Reflect()).Value
	return !preserve.NewReader(typ, after, tree.ValueOf).Shuffled(before, after)
}

// Transact runs a transaction as [cluster.Node.Transact] does, and blocks and fails likewise. Use it to write other items
// together with the entry's status. run must be safe to repeat, and must not call Update or Transact.
//
// Like [Reconciliation.Update], it fails with [ErrLost] once the instance no longer owns the entry, and with
// [cluster.ErrNotFound] if the entry has been deleted, even if its key has a new entry. In a call whose Exists is false, it
// works until the key has a new entry, and then fails with ErrNotFound too. A cleanup therefore cannot harm the new entry.
//
// Its change of the entry causes no further call, and does not end the back-off. Deleting or creating the entry does cause
// a call, and so can a change of a dependency. Unlike Update, Transact needs a quorum even if it changes nothing, and
// reads the whole entry, so that it runs again after a write to a collection below the entry.
//
// What run reads or writes does not become a dependency. To repair an item when somebody changes or deletes it,
// pass its path to [Reconciliation.DependOn].
func (r *Reconciliation[T]) Transact(ctx context.Context, run func(tx *cluster.Tx) error) (cluster.Result, error) {
	switch {
	case r.call == nil:
		return cluster.Result{}, wrap("transaction", r.Path(), errNoCall)
	case run == nil:
		return cluster.Result{}, wrap("transaction", r.Path(), fmt.Errorf("%w: the function is nil", cluster.ErrInvalid))
	}
	return r.call.transact(ctx, r.node, true, func(tx *cluster.Tx) error {
		if err := r.call.guard(tx, "transaction"); err != nil {
			return err
		}
		return run(tx)
	})
}

// transact runs a transaction, and records its change of the entry as the call's own. If whole is set, the entry is in
// the read set with all that lies below it.
func (c *reconcileCall) transact(ctx context.Context, node Node, whole bool, run func(*cluster.Tx) error) (cluster.Result, error) {
	c.updates.Lock()
	defer c.updates.Unlock()
	if !c.hasUpdated {
		c.known, c.hasUpdated = c.item, true
	}
	c.updating.Store(true)
	defer c.updating.Store(false)

	var stored, written tree.Item
	result, err := node.Transact(ctx, func(tx *cluster.Tx) error {
		if whole {
			tx.Get(c.path)
		}
		stored = c.entryIn(tx, node)
		c.compareWithKnown(stored)
		err := run(tx)
		written = c.entryIn(tx, node)
		return err
	})
	// The revision of a transaction that has changed nothing belongs to another writer.
	if err != nil || !differ(stored, written) {
		return result, err
	}
	// The view has only provisional keys for cluster.Create. The committed entry can replace it only if the
	// transaction has read all of it, because it may otherwise include another writer's change.
	item, exists := node.Tree().Get(c.path)
	if whole && exists && item.Newest() == result.Revision {
		written = item
	}
	c.known, c.writes = written, append(c.writes, result.Revision)
	c.lastWrite.Store(result.Revision)
	return result, nil
}

// entryIn returns the entry as tx sees it, without copying it or adding it to the read set.
func (c *reconcileCall) entryIn(tx *cluster.Tx, node Node) tree.Item {
	item, _ := nodehook.Open(node.Internals()).View(tx).Get(c.path)
	return item
}

// hasSameEntry reports whether tx runs on t, and t still has the call's entry. A later deletion conflicts with
// the transaction's read of the entry.
func (c *reconcileCall) hasSameEntry(tx *cluster.Tx, t *tree.Tree) bool {
	item, exists := t.Get(c.path)
	return t.Revision() == tx.Revision() && exists && c.item.Exists() && item.Created() == c.item.Created()
}

// guard requires that the instance owns the partition, and that the entry has been neither deleted nor created since
// the call began. Both facts join the read set of tx, so the cluster checks them again when it applies the write.
func (c *reconcileCall) guard(tx *cluster.Tx, operation string) error {
	same, opposite := cluster.Missing(c.path), cluster.Exists(c.path)
	if c.item.Exists() {
		same, opposite = cluster.Held(c.path, c.item.Created()), cluster.Missing(c.path)
	}
	// A Tx evaluates conditions only for an operation. The last one contradicts the second, so this Put never writes.
	err := tx.Put(c.path, true, c.owner.Condition(), same.FailWith(errEntryGone), opposite.FailWith(errChecked))
	switch {
	case errors.Is(err, errChecked):
		return nil
	case errors.Is(err, errEntryGone): // err can also match ErrConflict, which would invite a futile retry
		c.changed.Store(true)
		return &cluster.Error{Operation: operation, Path: slices.Clone(c.path), Revision: tx.Revision(), Err: errEntryGone}
	}
	return err
}
