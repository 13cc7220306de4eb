package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/memory"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Check returns the error that [RevertPlan.Apply] would get now from a quota, from the memory limit or
// budget, or because an ancestor of the item is a leaf or a temporary item is in the way. It changes nothing.
func (p *RevertPlan) Check(ctx context.Context) error {
	state := p.node.applied.State()
	_, _, tooLarge := p.checkSize(state)
	_, full := p.checkGrowth(state)
	if err := cmp.Or(context.Cause(ctx), p.obstacle, tooLarge, p.checkAncestors(), state.CheckQuotas(p.target, p.path), full); err != nil {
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
// changed since the plan was made, or if a part that the plan removes has become temporary. Changes by the
// recipes that the revert leaves alone do not count.
// A large write is uploaded in parts, and fails with [ErrConflict] if a [Node.Restore] or another such write
// supersedes it. Below feature level 5, one that would exceed the memory budget fails with [ErrTooLarge].
func (p *RevertPlan) Apply(ctx context.Context, conditions ...Condition) (uint64, error) {
	command, err := Transaction{If: append(p.guards(), conditions...)}.command()
	var answer fsm.Answer
	if err = cmp.Or(err, p.obstacle); err == nil {
		ctx = withAction(ctx, ownAction, "history.revert", map[string]string{"path": p.path.String(), "revision": fmt.Sprint(p.past)})
		answer, err = p.submit(ctx, &command)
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

// submit sends the revert in the way that its size calls for. It sets the operations of command to those
// that the answer refers to.
func (p *RevertPlan) submit(ctx context.Context, command *fsm.Transaction) (fsm.Answer, error) {
	state := p.node.applied.State()
	// The leader decides, but the parts of a write that it rejects would stay in memory for an hour.
	growth, full := p.checkGrowth(state)
	working, prepared, err := p.checkSize(state)
	if err != nil {
		return fsm.Answer{}, err
	}
	if prepared {
		if command.Operations = []fsm.Operation{{Kind: fsm.OpPut, Path: p.path}}; full != nil {
			return fsm.Answer{}, full
		}
		answer, err := p.submitPrepared(ctx, growth, command.Conditions)
		if err != nil || answer.Code != fsm.CodeOK {
			return answer, err
		}
		return p.submitOutside(ctx, answer)
	}
	ctx, job, done := p.node.account.Join(ctx)
	defer done()
	if err := job.Reserve(ctx, account.History, working); err != nil {
		return fsm.Answer{}, err
	}
	outside, added := p.outsideOperations()
	command.Operations = append(slices.Collect(p.operations()), outside...)
	if err := p.checkNewLeases(ctx); err != nil {
		return fsm.Answer{}, err
	}
	// The leader's estimate for an ordinary write can be too high, so a revert that it would reject is staged,
	// with its exact growth. So is one that declares a path which is not free before the write.
	occupied := slices.ContainsFunc(p.declare, func(d Declaration) bool { return state.CheckDeclare(fsm.Declare{Declaration: d}) != nil })
	if _, over := memory.Overflow(p.node.memory.Bounds(state), state, *command); over == nil && !occupied || full != nil {
		if answer, fits, err := p.node.submitIfSmall(ctx, *command); fits || err != nil {
			return answer, err
		}
	}
	if full != nil {
		return fsm.Answer{}, full
	}
	return p.node.submitStaged(ctx, *command, min(growth+added, math.MaxInt32))
}

// submitIfSmall sends a transaction as one command, and reports false if it is too large for that.
func (n *Node) submitIfSmall(ctx context.Context, command fsm.Transaction) (_ fsm.Answer, fits bool, _ error) {
	if err := n.applied.State().Chosen().CheckWrite(command); errors.Is(err, ErrTooLarge) {
		return fsm.Answer{}, false, nil
	} else if err != nil {
		return fsm.Answer{}, false, err
	}
	body, _ := fsm.EncodeBody(command) // checked
	answer, err := n.submit(ctx, fsm.KindApply, body)
	return answer, answer.Code != fsm.CodeTooLarge, err
}

// submitStaged sends a transaction without an else branch in parts. growth is the most memory that it adds.
func (n *Node) submitStaged(ctx context.Context, command fsm.Transaction, growth uint64) (fsm.Answer, error) {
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

// checkGrowth returns the memory that the revert adds to state, and fails if that exceeds a member's limit.
func (p *RevertPlan) checkGrowth(state fsm.State) (uint64, error) {
	growth := int64(0)
	for _, b := range p.node.memory.Bounds(state) {
		after := b.Model.Reverted(state, p.target, p.path, p.persist, p.declare)
		if after > max(b.State, b.Limit) {
			return 0, b.Full(after)
		}
		growth = max(growth, after-b.State)
	}
	return uint64(min(growth, math.MaxInt32)), nil
}

// maxUnprepared is the working memory up to which a revert is applied in one step, as other writes are. That
// is about 22,000 differences. Watches can replay such a change, and it skips no revisions.
const maxUnprepared = 16 << 20

// checkSize returns the working memory of the revert, or reports that it is large enough to be prepared in the
// background. Below the feature level for that, it fails if the revert would take a member beyond its memory
// budget, which has room for two copies of the state beside the state.
func (p *RevertPlan) checkSize(state fsm.State) (working int64, prepared bool, _ error) {
	limit := p.node.memory.Usage().Limit
	if state.Level >= fsm.RevertLevel {
		limit = min(limit, maxUnprepared)
		working = p.workingMemory(limit)
		return working, working > limit, nil
	}
	if working = p.workingMemory(2 * limit); working > 2*limit {
		return 0, false, fmt.Errorf("%w: the revert needs more than %d bytes of working memory at feature level %d; revert one subtree at a time, or upgrade all nodes",
			ErrTooLarge, 2*limit, state.Level)
	}
	return working, false, nil
}
