package revert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Check returns the error that a limit or an item in the way would cause now. It changes nothing.
func (p *Plan) Check(ctx context.Context) error {
	state := p.reverter.Applied.State()
	_, full := p.checkGrowth(state)
	return cmp.Or(context.Cause(ctx), p.obstacle, p.checkAncestors(), state.CheckQuotas(p.target, p.Path), full)
}

// checkAncestors fails if the item would have to be created below a leaf other than null.
func (p *Plan) checkAncestors() error {
	for n := range p.Path {
		if above, _ := p.reverter.Applied.Tree().Get(p.Path[:n]); p.New.Exists() && above.IsLeaf() && above.Kind() != tree.Null {
			return fmt.Errorf("%w: %v is now a leaf; revert %[2]v instead", protocol.ErrWrongKind, p.Path[:n])
		}
	}
	return nil
}

// Submit makes the planned write with the conditions of command, which must include [Plan.Guards]. It returns the
// state machine's response, which may be a rejection, and sets the operations of command to those that it refers to.
func (p *Plan) Submit(ctx context.Context, command *protocol.Transaction) (protocol.Answer, error) {
	if p.obstacle != nil {
		return protocol.Answer{}, p.obstacle
	}
	answer, err := p.submit(ctx, command)
	if err == nil && answer.Code == protocol.CodeWrongKind {
		err = p.checkAncestors()
	}
	return answer, err
}

// submit sends the revert in the way that its size calls for.
func (p *Plan) submit(ctx context.Context, command *protocol.Transaction) (protocol.Answer, error) {
	state := p.reverter.Applied.State()
	// The leader decides, but the parts of a write that it rejects would stay in memory for an hour.
	growth, full := p.checkGrowth(state)
	working, prepared := p.measure()
	if prepared {
		if command.Operations = []protocol.Operation{{Kind: protocol.OpPut, Path: p.Path}}; full != nil {
			return protocol.Answer{}, full
		}
		answer, err := p.submitPrepared(ctx, growth, command.Conditions)
		if err != nil || answer.Code != protocol.CodeOK {
			return answer, err
		}
		return p.submitOutside(ctx, answer)
	}
	ctx, job, done := p.reverter.Account.Join(ctx)
	defer done()
	if err := job.Reserve(ctx, account.History, working); err != nil {
		return protocol.Answer{}, err
	}
	outside, added := p.outsideOperations()
	command.Operations = append(protectAsPrepared(slices.Collect(p.operations()), state.Level), outside...)
	if err := p.checkNewLeases(ctx); err != nil {
		return protocol.Answer{}, err
	}
	// The leader's estimate for an ordinary write can be too high, so a revert that it would reject is staged,
	// with its exact growth. So is one that declares a path which is not free before the write.
	occupied := slices.ContainsFunc(p.declare, func(d protocol.Declaration) bool { return state.CheckDeclare(protocol.Declare{Declaration: d}) != nil })
	adds, u := state.MemoryDelta(*command).Alone, p.reverter.Memory.UsageOf(state)
	if adds <= max(u.Limit-u.State, 0) && !occupied || full != nil {
		if answer, fits, err := p.reverter.submitIfSmall(ctx, *command); fits || err != nil {
			return answer, err
		}
	}
	if full != nil {
		return protocol.Answer{}, full
	}
	return p.reverter.submitStaged(ctx, *command, min(growth+added, math.MaxInt32))
}

// submitIfSmall sends a transaction as one command, and reports false if it is too large for that.
func (r *Reverter) submitIfSmall(ctx context.Context, command protocol.Transaction) (_ protocol.Answer, fits bool, _ error) {
	if err := r.Applied.State().Chosen().CheckWrite(command); errors.Is(err, tree.ErrTooLarge) {
		return protocol.Answer{}, false, nil
	} else if err != nil {
		return protocol.Answer{}, false, err
	}
	body, _ := protocol.EncodeBody(command) // checked
	answer, err := r.Stager.Submit(ctx, protocol.KindApply, body)
	return answer, answer.Code != protocol.CodeTooLarge, err
}

// submitStaged sends a transaction without an else branch in parts. growth is the most memory that it adds.
func (r *Reverter) submitStaged(ctx context.Context, command protocol.Transaction, growth uint64) (protocol.Answer, error) {
	parts, err := r.Stager.Stage(ctx, func(w io.Writer) error { return protocol.WriteStaged(w, command.Operations) }, func(int64) {})
	if err != nil {
		return protocol.Answer{}, err
	}
	body, err := protocol.EncodeApplyStaged(parts, growth, command.Conditions)
	if err != nil {
		return protocol.Answer{}, err
	}
	return r.Stager.Commit(ctx, protocol.KindApplyStaged, body)
}

// checkGrowth returns the memory that the revert adds to state, and fails if that exceeds the limit.
func (p *Plan) checkGrowth(state fsm.State) (uint64, error) {
	u, after := p.reverter.Memory.UsageOf(state), state.RevertedMemory(p.target, p.Path, p.persist, p.declare)
	if after > max(u.State, u.Limit) {
		return 0, u.Full(after)
	}
	return uint64(min(max(after-u.State, 0), math.MaxInt32)), nil
}

// maxUnprepared is the working memory up to which a revert is applied in one step, as other writes are. That
// is about 22,000 differences. Watches can replay such a change, and it skips no revisions.
const maxUnprepared = 16 << 20

// measure returns the working memory of the revert, or reports that it is large enough to be prepared in the background.
func (p *Plan) measure() (working int64, prepared bool) {
	limit := min(p.reverter.Memory.Usage().Limit, maxUnprepared)
	working = p.workingMemory(limit)
	return working, working > limit
}
