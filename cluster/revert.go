package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/history"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Revert makes the item at path and its descendants what they were at an earlier revision, if all
// conditions hold. It deletes an item that did not exist then. The revert is one new write, which
// is in the history like any other, and may exceed the size limit of a write. Revert returns the
// tree's revision after it. To revert to a time, call [Node.RevisionAt] first.
//
// A revert never brings back a temporary item: one that had a lease or was [Ephemeral] when it
// was removed, such as the entry of a lock, or that such an item owned. Nor does it remove one. The
// exception is a permanent item that a later write has both changed and made temporary: it becomes permanent
// again. Items come back without their owners and on-leave operations, which have no history.
//
// Revert blocks and fails as [Node.PlanRevert] and [RevertPlan.Apply] do.
func (n *Node) Revert(ctx context.Context, path tree.Path, revision uint64, conditions ...Condition) (uint64, error) {
	ctx, end := n.BeginRequest(ctx)
	defer end()
	plan, err := n.PlanRevert(ctx, path, revision)
	if err != nil {
		return 0, err
	}
	return plan.Apply(ctx, conditions...)
}

// RevertPlan is what [Node.Revert] would do. Pass Old and New to [tree.DiffValues] to list the differences.
type RevertPlan struct {
	// Revision is the revision from which the plan was made.
	Revision uint64
	// Old is the item at that revision, and New has the value that it would get. Either may not exist.
	Old, New tree.Item
	// Skipped is the number of temporary items that are not brought back.
	Skipped int
	// Persisted is the number of temporary items that become permanent again. Leased is the number of those
	// that stay temporary although their paths existed at the earlier revision, including ancestors of the item.
	Persisted, Leased int

	node *Node
	path tree.Path
	// persist lists the Persisted items, and target is a tree that has New.
	persist []tree.Path
	target  *tree.Tree
}

// PlanRevert prepares a [Node.Revert] and changes nothing. It blocks and fails as [Node.Read] and
// [Node.TreeAt] do. The error matches [ErrInvalid] for a future revision, and [ErrLevel] below feature
// level 4. It matches [ErrCompacted] also if a change from before that level has removed a part of the item,
// because such a change does not tell a lock from data.
func (n *Node) PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*RevertPlan, error) {
	failed := func(err error) (*RevertPlan, error) { return nil, &Error{Operation: "revert", Path: path, Err: err} }
	if err := path.Validate(); err != nil {
		return failed(err)
	}
	if _, err := n.Read(ctx); err != nil {
		return nil, err
	}
	if err := n.levels.Await(ctx, fsm.StampLevel); err != nil {
		return failed(err)
	}
	state := n.applied.State()
	plan := &RevertPlan{Revision: state.Tree.Revision(), node: n, path: path}
	if revision > plan.Revision {
		return failed(fmt.Errorf("%w: revision %d is in the future", ErrInvalid, revision))
	}
	ctx, session := n.history.Begin(ctx)
	defer session.End()
	temporary, permanent, err := pastLifetimes(ctx, session, path, revision, plan.Revision)
	if err != nil {
		return failed(err)
	}
	draft, err := session.Rewind(ctx, revision, history.Scope{path}, nil) // it stays reserved until the job ends
	if err != nil {
		return failed(err)
	}
	past := draft.Extract(revision).Edit()
	for _, at := range slices.SortedFunc(maps.Values(temporary), slices.Compare) { // parents first
		if past.Remove(at) == nil {
			plan.Skipped++
		}
	}
	plan.Old, _ = state.Tree.Get(path)
	target, shared := state.KeepTemporary(past.Tree(), path)
	for _, at := range shared {
		if item, _ := state.Tree.Get(at); permanent[at.String()] && item.Created() <= revision && at.HasPrefix(path) {
			plan.persist = append(plan.persist, at)
		}
	}
	plan.New, _ = target.Get(path)
	plan.target, plan.Persisted, plan.Leased = target, len(plan.persist), len(shared)-len(plan.persist)
	return plan, nil
}

// pastLifetimes returns what the changes up to last tell about the items at or below path at the revision after:
// which temporary ones they have removed, and which permanent ones they have made temporary. Both maps have
// the text of a path as their key. The earliest change decides.
func pastLifetimes(ctx context.Context, session *history.Session, path tree.Path, after, last uint64) (removed map[string]tree.Path, permanent map[string]bool, err error) {
	if err := session.CheckFloor(after); err != nil {
		return nil, nil, err
	}
	removed, permanent = make(map[string]tree.Path), make(map[string]bool)
	existed := func(item tree.Item) bool { return item.Exists() && item.Created() <= after }
	var unknown error
	err = session.Backward(ctx, after, last, history.Scope{path}, func(step history.Step) bool {
		for _, at := range step.Leased {
			permanent[at.String()] = true
			delete(removed, at.String())
		}
		for _, at := range step.Temporary {
			key := at.String()
			if path.HasPrefix(at) {
				at = path
			}
			if item, _ := step.Before.Get(at); existed(item) && at.HasPrefix(path) {
				removed[key], permanent[key] = at, false
			}
		}
		if step.Time != 0 {
			return true
		}
		old, _ := step.Before.Get(path)
		next, _ := step.After.Get(path)
		for change := range tree.DiffValues(old, next, path) {
			if existed(change.Old) && (!change.New.Exists() || change.Old.Len() > 0) {
				unknown = fmt.Errorf("%w: revision %d removed %v before feature level %d, so it may have been a lock; read the past item and write it",
					ErrCompacted, step.Revision, change.Path, fsm.StampLevel)
			}
		}
		return unknown == nil
	})
	return removed, permanent, cmp.Or(err, unknown)
}

// Check returns the error that [RevertPlan.Apply] would get now from a quota, from this node's memory limit, or
// because an ancestor of the item is a leaf. It changes nothing.
func (p *RevertPlan) Check(ctx context.Context) error {
	ctx, job, done := p.node.account.Join(ctx)
	defer done()
	state := p.node.applied.State()
	operations, err := p.operations(ctx, job)
	_, full := p.node.checkGrowth(state, fsm.Transaction{Operations: operations})
	if err = cmp.Or(err, p.checkAncestors(), state.CheckQuotas(p.target, p.path), full); err != nil {
		return &Error{Operation: "revert", Path: p.path, Err: err}
	}
	return nil
}

// checkAncestors fails if the item would have to be created below a leaf other than null.
func (p *RevertPlan) checkAncestors() error {
	for n := range p.path {
		if above, _ := p.node.Tree().Get(p.path[:n]); p.New.Exists() && above.IsLeaf() && above.Kind() != tree.Null {
			return fmt.Errorf("%w: %v is now a leaf; revert %[2]v instead", ErrWrongKind, p.path[:n])
		}
	}
	return nil
}

// Apply makes the planned write, if all conditions hold. It blocks and fails as [Node.Apply] does, so quotas and
// the memory limit apply. The error matches [ErrConflict], [ErrExists] or [ErrNotFound] if the item has
// changed since the plan was made. A large write is uploaded in parts, and fails with [ErrConflict] if a
// [Node.Restore] or another such write supersedes it.
func (p *RevertPlan) Apply(ctx context.Context, conditions ...Condition) (uint64, error) {
	n, unchanged := p.node, Unmodified(p.path, p.Revision)
	if !p.Old.Exists() {
		unchanged = Missing(p.path)
	}
	command, err := Transaction{If: append([]Condition{unchanged}, conditions...)}.command()
	ctx, job, done := n.account.Join(ctx)
	defer done()
	if err == nil {
		command.Operations, err = p.operations(ctx, job)
	}
	var answer fsm.Answer
	if err == nil {
		answer, err = n.submitAnySize(ctx, command)
	}
	if err == nil && answer.Code == fsm.CodeWrongKind {
		err = p.checkAncestors()
	}
	if err != nil {
		return 0, &Error{Operation: "revert", Path: p.path, Err: err}
	}
	result, err := resultOf(answer, command)
	return result.Revision, err
}

// operations returns the operations that turn Old into New, and reserves their memory.
func (p *RevertPlan) operations(ctx context.Context, job *account.Job) (operations []fsm.Operation, err error) {
	// operationBytes is the memory of an operation, and valueBytes that of one item of its value.
	const operationBytes, valueBytes = 256, 48
	unreserved := int64(0)
	for change := range tree.DiffValues(p.Old, p.New, p.path) {
		if unreserved += operationBytes + int64(change.New.Count())*valueBytes; unreserved >= account.SmallJob {
			if err := job.Reserve(ctx, account.History, unreserved); err != nil {
				return nil, err
			}
			unreserved = 0
		}
		switch {
		case !change.New.Exists():
			operations = append(operations, fsm.Operation{Kind: fsm.OpDelete, Path: change.Path})
		case !change.Old.Exists(): // unlike a put, an insert does not overwrite a leaf above the item
			operations = appendPieces(operations, fsm.OpInsert, change.Path, change.New)
		default:
			operations = appendPieces(operations, fsm.OpPut, change.Path, change.New)
		}
	}
	for _, at := range p.persist {
		operations = append(operations, fsm.Operation{Kind: fsm.OpPersist, Path: at})
	}
	return operations, nil
}

// pieceBytes is the size above which an item is written in several operations, so that no member has to
// hold its whole encoding beside its value.
const pieceBytes = 256 << 10

// appendPieces appends the operations that write item to path. The first has the given kind.
func appendPieces(operations []fsm.Operation, kind fsm.OperationKind, path tree.Path, item tree.Item) []fsm.Operation {
	if item.IsLeaf() || item.Memory() <= pieceBytes {
		return append(operations, fsm.Operation{Kind: kind, Path: path, Value: item.Value()})
	}
	empty := tree.ObjectValue(nil)
	if item.Kind() == tree.Array {
		empty = tree.ArrayValue()
	}
	operations = append(operations, fsm.Operation{Kind: kind, Path: path, Value: empty})
	piece, bytes, left := make(map[string]tree.Value), int64(0), item.Len()
	for key, child := range item.Children() {
		if left--; child.Memory() > pieceBytes {
			operations = appendPieces(operations, fsm.OpPut, path.Child(key), child)
		} else {
			piece[key], bytes = child.Value(), bytes+child.Memory()
		}
		if bytes > pieceBytes || left == 0 {
			operations = append(operations, fsm.Operation{Kind: fsm.OpSet, Path: path, Value: tree.ObjectValue(piece)})
			piece, bytes = make(map[string]tree.Value), 0
		}
	}
	return operations
}

// submitAnySize sends a transaction without an else branch, in parts if it is too large for one command.
func (n *Node) submitAnySize(ctx context.Context, command fsm.Transaction) (fsm.Answer, error) {
	state := n.applied.State()
	if err := state.Chosen().CheckWrite(command); err == nil {
		body, _ := fsm.EncodeBody(command) // checked
		if answer, err := n.submit(ctx, fsm.KindApply, body); err != nil || answer.Code != fsm.CodeTooLarge {
			return answer, err
		}
	} else if !errors.Is(err, ErrTooLarge) {
		return fsm.Answer{}, err
	}
	// The leader decides, but the parts of a write that it rejects would stay in memory for an hour.
	growth, err := n.checkGrowth(state, command)
	if err != nil {
		return fsm.Answer{}, err
	}
	parts, err := n.stage(ctx, func(w io.Writer) error { return fsm.WriteStaged(w, command.Operations) }, func(int64) {})
	if err != nil {
		return fsm.Answer{}, err
	}
	body, err := fsm.EncodeApplyStaged(parts, growth, command.Conditions)
	if err != nil {
		return fsm.Answer{}, err
	}
	answer, err := n.submit(ctx, fsm.KindApplyStaged, body)
	return answer, cmp.Or(err, stagingError(answer))
}

// checkGrowth returns the memory that command adds to state, and fails if that exceeds this node's limit.
func (n *Node) checkGrowth(state fsm.State, command fsm.Transaction) (uint64, error) {
	growth := uint64(min(max(state.MemoryDelta(command).Alone, 0), math.MaxInt32))
	if m := n.memory.Usage(); growth > 0 && m.State+int64(growth) > m.Limit {
		return 0, &QuotaError{What: fsm.QuotaMemory, Would: uint64(m.State) + growth, Limit: uint64(m.Limit)}
	}
	return growth, nil
}
