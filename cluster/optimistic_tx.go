package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/cluster/internal/writes/readset"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Tx is a transaction's view of the state in [Node.Transact]: a fixed tree plus the
// transaction's own writes. Reads are recorded in a read set, and the transaction
// commits only if none of them has changed. A Tx is not safe for concurrent use,
// and is invalid after the transaction's function returns.
type Tx struct {
	base  *tree.Tree
	draft *fsm.Draft
	// committed is the last revision of base that is committed. Only in Node.updateItem can base have later
	// writes, whose real revisions are not known yet.
	committed uint64
	// needsCommitted reports that no condition can validate a read of such a write.
	needsCommitted bool
	// sawFuture reports that a condition has named a revision that base has not reached.
	sawFuture bool
	// state returns the node's current state, which unlike base has the declarations.
	state func() fsm.State
	ops   []protocol.Operation
	// declared has the declarations among ops.
	declared []prepare.Declaration
	// written is the path in the view that the last operation wrote.
	written tree.Path
	reads   map[readKey]protocol.Condition
	order   []readKey
	// changes has the operations with the paths to which they applied in the view.
	changes []readset.Write
	// moving lists the arrays whose elements the transaction has shifted. A read
	// inside one depends on the whole original array.
	moving []tree.Path
	// keeping has the paths of the typed puts, which keep the collections below them.
	keeping map[string]bool
	// searchWork is the query work that Map.FindIn has spent.
	searchWork int
	// searchBytes is the size of the conditions of the kind protocol.CondSearched.
	searchBytes searchBytes
	// entries has the written entries of each searched map, by the text of its path.
	entries map[string]*readset.Entries
	// err collects the errors of invalid reads.
	err error
}

func newTx(base *tree.Tree, committed uint64, state func() fsm.State) *Tx {
	return &Tx{base: base, committed: committed, state: state, draft: fsm.NewView(base), reads: make(map[readKey]protocol.Condition)}
}

// Revision returns the revision of the tree on which this attempt started.
func (tx *Tx) Revision() uint64 { return tx.committed }

// followsPending reports whether the view has uncommitted writes of other calls.
func (tx *Tx) followsPending() bool { return tx.base.Revision() != tx.committed }

// Get returns the value at path and whether it exists. It adds the whole subtree,
// or its absence, to the read set.
func (tx *Tx) Get(path tree.Path) (tree.Value, bool) {
	tx.readItem(path, protocol.CondUnmodified)
	item, ok := tx.draft.Get(path)
	return item.Value(), ok
}

// Keys returns the keys of the children of the item at path, in order, or none if
// the item does not exist. Adding or removing a child conflicts with this read, but
// changing a child's contents does not.
func (tx *Tx) Keys(path tree.Path) []string {
	tx.readItem(path, protocol.CondItemUnmodified)
	item, _ := tx.draft.Get(path)
	keys := make([]string, 0, item.Len())
	for key := range item.Children() {
		keys = append(keys, key)
	}
	return keys
}

// Query evaluates query and adds its result to the read set. Any change to the
// result conflicts, including a new element; other changes do not. If the transaction has
// written among the queried items, a change to a child that it wrote, or to one that could take such
// a child's place in the result, conflicts too. If such a query has a pattern, follows links or uses "#",
// any change to the subtrees that it reads conflicts. After writes to more than 1,024 of the queried items,
// the query depends on their whole parent, such as a [Map], so any change there conflicts. To avoid that, query
// before you write, or divide the transaction.
//
// A query from [Map.Query] or [Group.Query] also conflicts with a change to an entry that stores a field of its filter or
// order as a link, or under a key in another case. If it meets such a key, any change among the entries conflicts. Until the last
// member has been upgraded from v0.11.0, the commit misses a concurrent write that stores the first such key.
//
// A query that visits more than [fsm.MaxQueryWork] items returns nothing, and the
// transaction fails with [ErrTooLarge]. The transaction also fails if all its
// queries together exceed that limit, or if its own writes take a query beyond
// [tree.MaxAfreshWork]. Query uses no index, and every member repeats it. In a large map, use
// [Map.FindIn] instead, and [Map.Unique] to keep a field unique.
func (tx *Tx) Query(query tree.Query) (value tree.Value, exists bool) {
	err := tree.Internals.CheckPortable(query)
	if err != nil {
		tx.err = errors.Join(tx.err, err)
		return tree.Value{}, false
	}
	for _, array := range tx.moving {
		tx.readBase(array, protocol.CondUnmodified)
	}
	// The members know no Go types, so they compare the whole entries.
	stored := tree.Internals.Untyped(query)
	err = tx.readResult(stored.String(), stored)
	if err != nil {
		const advice = "Tx.Query uses no index, so use Map.FindIn instead, or Map.Unique for a unique field"
		tx.err = errors.Join(tx.err, fmt.Errorf("%w; %s", err, advice))
		return tree.Value{}, false
	}
	tx.readQueryInputs(stored)
	tx.readQuerySpelling(query)
	// The transaction's own writes, such as links, can make the query far more expensive.
	value, exists, err = tx.draft.EvalWithin(query, tree.MaxAfreshWork)
	if err != nil {
		tx.err = errors.Join(tx.err, err)
	}
	return value, exists
}

// Do applies ops to the transaction's view and adds them to its write. It stops at
// the first operation that fails, and returns an error that matches [ErrNotFound],
// [ErrExists], [ErrWrongKind], [ErrInvalid] or [ErrTooLarge]. An operation's
// conditions are evaluated on the view immediately, and can also fail with
// [ErrConflict]. A condition adds only what it tests to the read set: [Exists] conflicts
// with the item's deletion, but with no write below it. A failed operation changes nothing. If its conditions
// held, its path is added to the read set.
//
// The view shows a provisional key for [Create]; the real key is in the [Result].
// The effects of [KeepWhile] and [OnLeave] follow all operations of the
// transaction, and are not visible in the view.
func (tx *Tx) Do(ops ...Op) error {
	for i := range ops {
		if ops[i].guards > 0 {
			ops = append(ops[:i:i], tx.resolveOnce(ops[i:])...)
		}
		if err := tx.do(ops[i]); err != nil {
			return cmp.Or(tx.checkFirst(Transaction{Then: ops[i+1:]}.conditions()), err)
		}
	}
	return nil
}

// checkFirst evaluates the conditions from [Condition.FailWith], whose failure takes
// precedence over any other.
func (tx *Tx) checkFirst(conditions []Condition) error {
	for _, c := range conditions {
		if c.failure == nil {
			continue
		}
		err := tx.check(c)
		if err != nil {
			return err
		}
	}
	return nil
}

// check evaluates a condition on the view. It ignores an invalid one, which Tx.do reports.
func (tx *Tx) check(c Condition) error {
	check := Transaction{If: []Condition{c}}
	command, err := check.command()
	if err != nil || command.Validate() != nil {
		return nil
	}
	tx.readCondition(c.condition)
	_, err = check.result(tx.draft.Apply(command), command)
	return err
}

// Put creates or overwrites the item at path. It is [Tx.Do] of a [Put].
func (tx *Tx) Put(path tree.Path, value any, conditions ...Condition) error {
	return tx.do(Put(path, value).If(conditions...))
}

func (tx *Tx) do(op Op) error {
	resolved := op
	if op.operation.OfWritten() {
		resolved.operation.Path = tx.written
	}
	step := Transaction{Then: []Op{resolved}}
	command, err := step.command()
	if err == nil {
		err = command.Validate()
	}
	if err != nil {
		return writeError(command.Operations, err)
	}
	for _, condition := range command.Conditions {
		tx.readCondition(condition)
	}
	if op.operation.Keeps.Any() {
		tx.noteKeeping(&op.operation)
	}
	answer := tx.draft.Apply(command)
	result, err := step.result(answer, command)
	if err != nil {
		if answer.At == 0 || int(answer.At) > len(command.Conditions) { // the read of a condition covers its failure
			tx.readFailure(resolved.operation, err)
		}
		return err
	}
	if op.declaration != nil {
		return tx.declare(op)
	}
	tx.ops = append(tx.ops, op.operation)
	tx.note(resolved.operation, result)
	return nil
}

// declare adds a declaration, unless its path has another use.
func (tx *Tx) declare(op Op) error {
	d, state := op.declaration, tx.state()
	if _, err := d.resolve(&state); err != nil && !d.Optional {
		tx.readBase(d.Path, protocol.CondUnmodified)
		return d.refused(&state, err)
	}
	tx.ops, tx.declared = append(tx.ops, op.operation), append(tx.declared, d)
	return nil
}

// note records the effect of an applied operation on later reads and on Written.
func (tx *Tx) note(operation protocol.Operation, result Result) {
	tx.written = operation.Path
	switch operation.Kind {
	case protocol.OpCreate:
		tx.written = operation.Path.Child(result.Value(0).Str())
	case protocol.OpAppend, protocol.OpUnion, protocol.OpDifference, protocol.OpRemoveAt:
		tx.moving = append(tx.moving, operation.Path)
	}
	tx.changes = append(tx.changes, readset.Write{Kind: operation.Kind, Path: tx.written, Value: operation.Value, Keeps: operation.Keeps.Any()})
}
