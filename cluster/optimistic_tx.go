package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Tx is a transaction's view of the state in [Node.Transact]: a fixed tree plus the
// transaction's own writes. Reads are recorded in a read set, and the transaction
// commits only if none of them has changed. A Tx is not safe for concurrent use,
// and is invalid after the transaction's function returns.
type Tx struct {
	base  *tree.Tree
	draft *fsm.Draft
	// committed is the last revision of base that is committed. During a turn, base also has the writes of
	// earlier calls, whose real revisions are not known yet.
	committed uint64
	// needsCommitted reports that the attempt depends on such a revision, and so cannot be submitted.
	needsCommitted bool
	// comparedWork is the work of the reads that readPending has recorded.
	comparedWork int
	// level returns the cluster's feature level, the same one on every call.
	level func() fsm.Level
	// state returns the node's current state, which unlike base has the declarations.
	state func() fsm.State
	ops   []fsm.Operation
	// declared has the declarations among ops.
	declared []prepare.Declaration
	// written is the path in the view that the last operation wrote.
	written tree.Path
	reads   map[readKey]fsm.Condition
	order   []readKey
	// moving lists the arrays whose elements the transaction has shifted. A read
	// inside one depends on the whole original array.
	moving []tree.Path
	// err collects the errors of invalid reads.
	err error
}

// readKey deduplicates the read set.
type readKey struct {
	kind  fsm.ConditionKind
	where string
}

func newTx(base *tree.Tree, committed uint64, state func() fsm.State, level func() fsm.Level) *Tx {
	return &Tx{base: base, committed: committed, state: state, level: sync.OnceValue(level), draft: fsm.NewView(base), reads: make(map[readKey]fsm.Condition)}
}

// Revision returns the revision of the tree on which this attempt started. A transaction that calls it
// commits only an attempt that has run on committed data, so under contention it needs a commit of its own.
func (tx *Tx) Revision() uint64 {
	tx.needsCommitted = tx.followsPending()
	return tx.committed
}

// followsPending reports whether the view has uncommitted writes of other calls.
func (tx *Tx) followsPending() bool { return tx.base.Revision() != tx.committed }

// Get returns the value at path and whether it exists. It adds the whole subtree,
// or its absence, to the read set.
func (tx *Tx) Get(path tree.Path) (tree.Value, bool) {
	tx.readItem(path, fsm.CondUnmodified)
	item, ok := tx.draft.Get(path)
	return item.Value(), ok
}

// Keys returns the keys of the children of the item at path, in order, or none if
// the item does not exist. Adding or removing a child conflicts with this read, but
// changing a child's contents does not.
func (tx *Tx) Keys(path tree.Path) []string {
	tx.readItem(path, fsm.CondItemUnmodified)
	item, _ := tx.draft.Get(path)
	keys := make([]string, 0, item.Len())
	for key := range item.Children() {
		keys = append(keys, key)
	}
	return keys
}

// Query evaluates query and adds its result to the read set. Any change to the
// result conflicts, including a new element; other changes do not.
//
// A query that visits more than [fsm.MaxQueryWork] items returns nothing, and the
// transaction fails with [ErrTooLarge]. The transaction also fails if all its
// queries together exceed that limit, or if its own writes take a query beyond
// [tree.MaxAfreshWork]. Query uses no index, and every member repeats it. To keep a field unique, insert
// a lookup key in the same write instead; see [Ref.InsertOps].
//
// Below feature level 3, Query compares timestamps as plain strings, as the members do
// when they validate it. On a node that has just started, it may wait to learn the level.
func (tx *Tx) Query(query tree.Query) (value tree.Value, exists bool) {
	for _, array := range tx.moving {
		tx.readBase(array, fsm.CondUnmodified)
	}
	// The members validate the result by the rules of their level, so it is computed by the same.
	base := fsm.NewView(tx.base)
	base.SetQueryLevel(tx.level())
	tx.draft.SetQueryLevel(tx.level())
	was, existed, err := base.EvalWithin(query, fsm.MaxQueryWork)
	if err != nil {
		const advice = `a transaction uses no index, so read a lookup key instead; see "Unique fields" in docs/writes.md`
		tx.err = errors.Join(tx.err, fmt.Errorf("%w; %s", err, advice))
		return tree.Value{}, false
	}
	tx.remember(query.String(), fsm.Condition{Kind: fsm.CondResult, Query: query, Sum: fsm.SumResult(was, existed)})
	// The transaction's own writes, such as links, can make the query far more expensive.
	if value, exists, err = tx.draft.EvalWithin(query, tree.MaxAfreshWork); err != nil {
		tx.err = errors.Join(tx.err, err)
	}
	return value, exists
}

// Do applies ops to the transaction's view and adds them to its write. It stops at
// the first operation that fails, and returns an error that matches [ErrNotFound],
// [ErrExists], [ErrWrongKind], [ErrInvalid] or [ErrTooLarge]. An operation's
// conditions are evaluated on the view immediately, and can also fail with
// [ErrConflict]. A failed operation changes nothing, but its path is added to the
// read set.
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
		check := Transaction{If: []Condition{c}}
		if command, err := check.command(); c.failure != nil && err == nil && command.Validate() == nil {
			tx.readCondition(c.condition)
			if _, err := check.result(tx.draft.Apply(command), command); err != nil {
				return err
			}
		}
	}
	return nil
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
	result, err := step.result(tx.draft.Apply(command), command)
	if err != nil {
		tx.readItem(resolved.operation.Path, fsm.CondUnmodified)
		if errors.Is(err, ErrWrongKind) {
			tx.readItem(tx.firstLeaf(resolved.operation.Path), fsm.CondUnmodified)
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
		tx.readBase(d.Path, fsm.CondUnmodified)
		return d.refused(&state, err)
	}
	tx.ops, tx.declared = append(tx.ops, op.operation), append(tx.declared, d)
	return nil
}

// firstLeaf returns the prefix of path at which the view has a leaf, or else path.
func (tx *Tx) firstLeaf(path tree.Path) tree.Path {
	for n := range path {
		if item, _ := tx.draft.Get(path[:n]); item.IsLeaf() {
			return path[:n]
		}
	}
	return path
}

// note records the effect of an applied operation on later reads and on Written.
func (tx *Tx) note(operation fsm.Operation, result Result) {
	tx.written = operation.Path
	switch operation.Kind {
	case fsm.OpCreate:
		tx.written = operation.Path.Child(result.Value(0).Str())
	case fsm.OpAppend, fsm.OpUnion, fsm.OpDifference, fsm.OpRemoveAt:
		tx.moving = append(tx.moving, operation.Path)
	}
}

// readCondition adds what an operation's condition examines to the read set.
func (tx *Tx) readCondition(c fsm.Condition) {
	if c.Kind == fsm.CondResult {
		tx.Query(c.Query)
		return
	}
	if c.Kind.CarriesRevision() && tx.followsPending() {
		item, _ := tx.draft.Get(c.Path)
		tx.needsCommitted = tx.needsCommitted || max(item.Newest(), c.Revision) > tx.committed
	}
	tx.readItem(c.Path, fsm.CondUnmodified)
}

// readItem adds the item at path, or its absence, to the read set.
func (tx *Tx) readItem(path tree.Path, kind fsm.ConditionKind) {
	for _, array := range tx.moving {
		if path.HasPrefix(array) {
			tx.readBase(array, fsm.CondUnmodified)
		}
	}
	tx.readBase(path, kind)
}

// readBase adds one item of the base tree to the read set.
func (tx *Tx) readBase(path tree.Path, kind fsm.ConditionKind) {
	path = slices.Clone(path)
	c := fsm.Condition{Kind: kind, Path: path, Revision: tx.committed}
	switch item, exists := tx.base.Get(path); {
	case !exists:
		c = fsm.Condition{Kind: fsm.CondMissing, Path: path}
	case !tx.followsPending():
	case kind == fsm.CondUnmodified && item.Newest() > tx.committed, item.Modified() > tx.committed:
		tx.readPending(path, item)
		return
	}
	tx.remember(path.String(), c)
}

// maxComparedWork limits what every replica hashes for the pending reads of one transaction.
const maxComparedWork = fsm.MaxQueryWork / 64

// readPending adds an item that an uncommitted write has changed to the read set. The item's revision is not
// known yet, so the condition compares its value. That is as serializable: the transaction commits only
// where it would have read the same.
func (tx *Tx) readPending(path tree.Path, item tree.Item) {
	query := tree.Subtree(path)
	where := query.String()
	if _, known := tx.reads[readKey{fsm.CondResult, where}]; known {
		return
	}
	left := maxComparedWork - tx.comparedWork
	value, exists, err := tx.base.Edit().EvalBounded(query, &left)
	// A query differs from the item if it follows a link.
	if tx.comparedWork = maxComparedWork - left; err != nil || !exists || !value.Equal(item.Value()) {
		tx.needsCommitted = true
		return
	}
	tx.remember(where, fsm.Condition{Kind: fsm.CondResult, Query: query, Sum: fsm.SumResult(value, true)})
}

func (tx *Tx) remember(where string, c fsm.Condition) {
	if err := c.Validate(); err != nil {
		tx.err = errors.Join(tx.err, err)
		return
	}
	key := readKey{c.Kind, where}
	if _, known := tx.reads[key]; !known {
		tx.reads[key] = c
		tx.order = append(tx.order, key)
	}
}

// readsHold reports whether the read set is unchanged in now.
func (tx *Tx) readsHold(now *tree.Tree) bool {
	draft := fsm.NewDraft(now)
	if slices.ContainsFunc(tx.order, func(key readKey) bool { return key.kind == fsm.CondResult }) {
		draft.SetQueryLevel(tx.level())
	}
	return draft.Hold(tx.conditions())
}

// moveTo makes the view of a finished attempt a later tree plus the attempt's writes, and reports false if the attempt
// would fail there. The read set stays as it is. A call can wait for a turn only because another has read a common
// ancestor, and running all such calls again, one at a time, would add up the times of their functions.
func (tx *Tx) moveTo(later *tree.Tree) bool {
	if later == tx.base {
		return true
	}
	view, writes := fsm.NewView(later), fsm.Transaction{Operations: tx.ops}
	if !tx.readsHold(later) || writes.Validate() != nil || view.Apply(writes).Code != fsm.CodeOK {
		return false
	}
	tx.draft = view
	return true
}

// conditions returns the read set as conditions, in order.
func (tx *Tx) conditions() []fsm.Condition {
	conditions := make([]fsm.Condition, len(tx.order))
	for i, key := range tx.order {
		conditions[i] = tx.reads[key]
	}
	return conditions
}

// readPaths returns the paths of the read set, in the order of its conditions.
func (tx *Tx) readPaths() []tree.Path {
	paths := make([]tree.Path, len(tx.order))
	for i, key := range tx.order {
		if paths[i] = tx.reads[key].Path; key.kind == fsm.CondResult {
			paths[i] = tx.reads[key].Query.Path()
		}
	}
	return paths
}
