package cluster

import (
	"errors"
	"slices"
	"strconv"

	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/cluster/internal/writes/readset"
	"example.com/gstate/cluster/internal/writes/turns"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// This file keeps the read set of a Tx: conditions on the base tree under which the transaction's
// function would learn the same again.

// readKey deduplicates the read set.
type readKey struct {
	kind  protocol.ConditionKind
	where string
}

// readCondition adds what an operation's condition examines to the read set.
func (tx *Tx) readCondition(c protocol.Condition) {
	switch {
	case tx.followsPending():
		// Such an attempt counts only if it writes, and its conditions precede its writes. So the cluster can
		// evaluate the condition itself, with the real revisions.
		tx.remember(readKey{where: strconv.Itoa(len(tx.order))}, c)
	case c.Kind == protocol.CondResult:
		tx.Query(c.Query)
	default:
		tx.sawFuture = tx.sawFuture || c.Revision > tx.committed
		tx.readItem(c.Path, readKindOf(c.Kind))
	}
}

// readKindOf returns the weakest kind of read that determines the result of a condition.
func readKindOf(kind protocol.ConditionKind) protocol.ConditionKind {
	switch kind {
	case protocol.CondExists, protocol.CondMissing:
		return protocol.CondExists
	case protocol.CondItemUnmodified, protocol.CondHeld:
		return kind
	}
	return protocol.CondUnmodified
}

// readFailure adds what can have made an operation fail to the read set.
func (tx *Tx) readFailure(o protocol.Operation, err error) {
	tx.readItem(o.Path, protocol.CondUnmodified)
	if o.Kind == protocol.OpKeepWhile {
		tx.readItem(o.Keeper, protocol.CondItemUnmodified)
	}
	if !errors.Is(err, ErrWrongKind) && !errors.Is(err, ErrInvalid) {
		return
	}
	for n := range o.Path {
		if ancestor, exists := tx.draft.Get(o.Path[:n]); exists && ancestor.Kind() != tree.Object {
			tx.readItem(o.Path[:n], protocol.CondUnmodified)
			return
		}
	}
}

// readItem adds the item at path, or its absence, to the read set.
func (tx *Tx) readItem(path tree.Path, kind protocol.ConditionKind) {
	for _, array := range tx.moving {
		if path.HasPrefix(array) {
			tx.readBase(array, protocol.CondUnmodified)
		}
	}
	if kind != protocol.CondUnmodified && (tx.mayBeKept(path) || kind == protocol.CondItemUnmodified && tx.keeping[path.String()]) {
		kind = protocol.CondUnmodified
	}
	tx.readBase(path, kind)
}

// readBase adds one item of the base tree to the read set.
func (tx *Tx) readBase(path tree.Path, kind protocol.ConditionKind) {
	path = slices.Clone(path)
	c := protocol.Condition{Kind: kind, Path: path, Revision: tx.committed}
	if item, exists := tx.base.Get(path); !exists {
		c = protocol.Condition{Kind: protocol.CondMissing, Path: path}
	} else if tx.followsPending() {
		tx.readPending(path, item)
		return
	} else if kind == protocol.CondHeld {
		c.Revision = item.Created()
	}
	tx.remember(readKey{c.Kind, path.String()}, c)
}

// maxComparedWork limits what every replica hashes for an update that follows a pending one.
const maxComparedWork = protocol.MaxQueryWork / 64

// readPending adds an item that a pending update has changed to the read set. The item's revision is not
// known yet, so the condition compares its value.
func (tx *Tx) readPending(path tree.Path, item tree.Item) {
	query := tree.Subtree(path)
	key := readKey{protocol.CondResult, query.String()}
	if _, known := tx.reads[key]; known {
		return
	}
	value, exists, err := tree.Internals.EvalBounded(tx.base.Edit(), query, new(maxComparedWork))
	if err != nil || !exists || !value.Equal(item.Value()) {
		tx.needsCommitted = true
		return
	}
	tx.remember(key, protocol.Condition{Kind: protocol.CondResult, Query: query, Sum: protocol.SumResult(value, true)})
}

// readResult adds the result of query on the base tree to the read set, unless that has an entry of this name.
func (tx *Tx) readResult(name string, query tree.Query) error {
	if _, known := tx.reads[readKey{protocol.CondResult, name}]; known {
		return nil
	}
	return tx.replaceResult(name, query)
}

// replaceResult is like readResult, but replaces the entry.
func (tx *Tx) replaceResult(name string, query tree.Query) error {
	value, exists, err := fsm.NewView(tx.base).EvalWithin(query, protocol.MaxQueryWork)
	if err == nil {
		tx.remember(readKey{protocol.CondResult, name}, protocol.Condition{Kind: protocol.CondResult, Query: query, Sum: protocol.SumResult(value, exists)})
	}
	return err
}

// readQueryInputs adds what else the result of query depends on after the transaction's own writes.
func (tx *Tx) readQueryInputs(query tree.Query) {
	if len(tx.changes) == 0 {
		return
	}
	inputs := readset.Of(query, tx.base, tx.draft.Tree(), tx.changes)
	for _, path := range inputs.Subtrees {
		tx.readBase(path, protocol.CondUnmodified)
	}
	for _, w := range inputs.Windows {
		// The wider result determines the narrower ones, so a query in a loop costs the members one evaluation.
		if tx.replaceResult(w.Of.String(), w.Wider) != nil {
			tx.readBase(w.Of.Path(), protocol.CondUnmodified)
		}
	}
}

func (tx *Tx) remember(key readKey, c protocol.Condition) {
	if err := c.Validate(); err != nil {
		tx.err = errors.Join(tx.err, err)
		return
	}
	if _, known := tx.reads[key]; !known {
		tx.order = append(tx.order, key)
	}
	tx.reads[key] = c
}

// applyTo returns a later tree with the writes of a finished attempt, and reports false if a read or an operation
// would fail there. A call can wait for a turn only because another has read a common ancestor, and running
// all such calls again, one at a time, would add up the times of their functions.
func (tx *Tx) applyTo(later *tree.Tree) (*fsm.Draft, bool) {
	if later == tx.base {
		return tx.draft, true
	}
	view, writes := fsm.NewView(later), protocol.Transaction{Operations: tx.ops}
	return view, view.Hold(tx.conditions()) && (len(tx.ops) == 0 || writes.Validate() == nil && view.Apply(writes).Code == protocol.CodeOK)
}

// repeatsOn reports whether an attempt that writes nothing would have learned the same from now. That includes
// the success of the operations that it has discarded, which no member evaluates.
func (tx *Tx) repeatsOn(now *tree.Tree) bool {
	if now.Revision() == tx.committed {
		return true
	}
	_, same := tx.applyTo(now)
	return same && !tx.sawFuture && !slices.ContainsFunc(tx.declared, tx.refuses)
}

// refuses reports whether a declaration would fail now. It uses the node's state, because a tree does not show declarations.
func (tx *Tx) refuses(d prepare.Declaration) bool {
	state := tx.state()
	_, _, err := d.Complete(&state)
	return err != nil
}

// conditions returns the read set as conditions, in order.
func (tx *Tx) conditions() []protocol.Condition {
	conditions := make([]protocol.Condition, len(tx.order))
	for i, key := range tx.order {
		conditions[i] = tx.reads[key]
	}
	return conditions
}

// readKeys returns the key for which each of the conditions competes.
func (tx *Tx) readKeys() []tree.Path {
	keys := make([]tree.Path, len(tx.order))
	for i, key := range tx.order {
		keys[i] = turns.KeyOf(tx.reads[key])
	}
	return keys
}

// conflictKeys returns the keys at which any change fails a condition. It omits the function's queries and searches,
// because most writes among the queried items leave a result unchanged, and the conditions that only a deletion fails.
func (tx *Tx) conflictKeys() (keys []tree.Path) {
	for _, key := range tx.order {
		if key.kind == protocol.CondExists || key.kind == protocol.CondHeld {
			continue
		}
		if key.kind != protocol.CondResult && key.kind != protocol.CondSearched || tx.followsPending() {
			keys = append(keys, turns.KeyOf(tx.reads[key]))
		}
	}
	return keys
}
