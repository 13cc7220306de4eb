package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Transact runs an optimistic, strictly serializable transaction, like etcd's STM.
// It calls run on this node's local state, and submits the operations as one atomic
// write, conditional on everything that run has read being unchanged. After a
// conflict it calls run again on a newer state, so run must be safe to repeat. A
// transaction can read at most 4,096 items and queries.
//
// If run returns an error, nothing is written. Transact confirms with a
// linearizable read that run saw current data, retrying if it did not, and then
// returns that error unchanged. A read-only transaction is confirmed in the same
// way.
//
// Transact blocks until it finishes or ctx is done, and otherwise fails as
// [Node.Apply] does. If ctx is done between attempts, nothing was applied, and the
// error matches both [ErrConflict] and the cause of ctx.
func (n *Node) Transact(ctx context.Context, run func(tx *Tx) error) (Result, error) {
	result, base, err := n.attempt(ctx, n.Tree(), run)
	if base == nil {
		return result, err
	}
	defer n.contention.enter(ctx)()
	for attempt := 0; base != nil; attempt++ {
		if err := backOff(ctx, attempt); err != nil {
			return Result{}, &Error{Operation: "transaction", Revision: base.Revision(), Err: fmt.Errorf("%w: %w", ErrConflict, err)}
		}
		result, base, err = n.attempt(ctx, n.Tree(), run)
	}
	return result, err
}

// attempt calls run once on base. If its reads turn out to be stale,
// attempt returns a newer tree, and the caller must retry.
func (n *Node) attempt(ctx context.Context, base *tree.Tree, run func(tx *Tx) error) (Result, *tree.Tree, error) {
	tx := newTx(base, n.applied.State, func() fsm.Level { return n.levels.Initialized(ctx) })
	failure := run(tx)
	if failure == nil && tx.err != nil { // an invalid read
		failure = &Error{Operation: "transaction", Err: tx.err}
	}
	if failure == nil && len(tx.ops) > 0 {
		return n.submitTransaction(ctx, tx)
	}
	result, newer, err := n.confirmReads(ctx, tx)
	if err == nil && newer == nil && failure != nil {
		return Result{}, nil, failure
	}
	return result, newer, err
}

// submitTransaction submits the transaction's operations, conditional on its reads. After a
// conflict it returns a newer tree to retry on.
func (n *Node) submitTransaction(ctx context.Context, tx *Tx) (Result, *tree.Tree, error) {
	command := fsm.Transaction{Conditions: tx.conditions(), Operations: tx.ops}
	answer, err := n.send(ctx, &command, tx.declared)
	if err != nil {
		return Result{}, nil, &Error{Operation: "transaction", Err: err}
	}
	// If a condition or operation failed, the state must differ from the view, which
	// would otherwise have shown the failure. The exception is Create, whose key the
	// view does not know. Nor does it know all limits, and a retry would only exceed
	// them again at the same cost.
	overLimit := answer.Code == fsm.CodeTooLarge && (len(answer.Results) > 0 || int(answer.At) <= len(command.Conditions))
	if now := n.Tree(); answer.Code != fsm.CodeOK && !overLimit && answer.At > 0 && now.Revision() != tx.Revision() {
		return Result{}, now, nil
	}
	result, err := resultOf(answer, command)
	return result, nil, err
}

// confirmReads checks the transaction's reads against a linearizable read. If they
// are stale, it returns a newer tree to retry on.
func (n *Node) confirmReads(ctx context.Context, tx *Tx) (Result, *tree.Tree, error) {
	now, err := n.Read(ctx)
	if err != nil {
		return Result{}, nil, err
	}
	if !tx.readsHold(now) {
		return Result{}, now, nil
	}
	return Result{Revision: now.Revision()}, nil, nil
}

// A transaction retries after a random backoff with a doubling bound, so that one
// of the contending nodes gets through. The maximum is a few commit latencies.
const (
	backOffFirst = time.Millisecond
	backOffMax   = 16 * time.Millisecond
)

// contention serializes the retries of one node's conflicting transactions.
// Otherwise they would keep conflicting with each other, and all but one would run
// in vain.
type contention chan struct{}

// enter waits for the caller's turn, and returns the function that ends it. It
// waits at most contentionTimeout, so that a nested transaction does not deadlock.
func (c contention) enter(ctx context.Context) (leave func()) {
	select {
	case c <- struct{}{}:
		return func() { <-c }
	case <-time.After(contentionTimeout):
	case <-ctx.Done():
	}
	return func() {}
}

// contentionTimeout bounds the wait for a turn. It is the duration of a few hundred commits.
const contentionTimeout = time.Second

// backOff waits before the next attempt, or returns the cause of ctx.
func backOff(ctx context.Context, attempt int) error {
	bound := min(backOffFirst<<min(attempt, 10), backOffMax)
	lifecycle.Sleep(ctx, rand.N(bound))
	return context.Cause(ctx)
}

// Tx is a transaction's view of the state in [Node.Transact]: a fixed tree plus the
// transaction's own writes. Reads are recorded in a read set, and the transaction
// commits only if none of them has changed. A Tx is not safe for concurrent use,
// and is invalid after the transaction's function returns.
type Tx struct {
	base  *tree.Tree
	draft *fsm.Draft
	// level returns the cluster's feature level, the same one on every call.
	level func() fsm.Level
	// state returns the node's current state, which unlike base has the declarations.
	state func() fsm.State
	ops   []fsm.Operation
	// declared has the declarations among ops.
	declared []*declaration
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

func newTx(base *tree.Tree, state func() fsm.State, level func() fsm.Level) *Tx {
	return &Tx{base: base, state: state, level: sync.OnceValue(level), draft: fsm.NewView(base), reads: make(map[readKey]fsm.Condition)}
}

// Revision returns the revision of the tree on which this attempt started.
func (tx *Tx) Revision() uint64 { return tx.base.Revision() }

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
// [tree.MaxAfreshWork].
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
		tx.err = errors.Join(tx.err, err)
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
		if isOnce(ops[i]) {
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
	c := fsm.Condition{Kind: kind, Path: path, Revision: tx.base.Revision()}
	if _, exists := tx.base.Get(path); !exists {
		c = fsm.Condition{Kind: fsm.CondMissing, Path: path}
	}
	tx.remember(path.String(), c)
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

// conditions returns the read set as conditions, in order.
func (tx *Tx) conditions() []fsm.Condition {
	conditions := make([]fsm.Condition, len(tx.order))
	for i, key := range tx.order {
		conditions[i] = tx.reads[key]
	}
	return conditions
}
