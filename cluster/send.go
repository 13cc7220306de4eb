package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster/internal/idempotency"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A writer waits for its commit with every frame from Node.Decide to the outbox on its stack. With
// many writers, those frames leave the CPU's cache, and the garbage collector scans them all. Rare
// cases therefore have their own functions, which keeps their variables out of a plain write's frames.

// maxDeclareAttempts bounds how often a write is sent while other writes keep replacing the item at a path
// that it declares.
const maxDeclareAttempts = 16

// send adapts a command to the cluster's feature level, submits it, and returns the response as if the
// command had been applied unchanged. declared has an element for each fsm.OpDeclare of the command, in order.
//
// The error is an *Error if a declaration has failed. Any other is the cause for which there is no response.
func (n *Node) send(ctx context.Context, command *fsm.Transaction, declared []*declaration) (fsm.Answer, error) {
	n.recordWrite(ctx, command)
	if len(declared) > 0 {
		return n.sendDeclaring(ctx, *command, declared)
	}
	answer, err := n.sendOnce(ctx, command)
	if err == nil && answer.Code == fsm.CodeQuota {
		return n.retryAsLock(ctx, command, answer)
	}
	return answer, err
}

// sendDeclaring is send for a command with declarations.
func (n *Node) sendDeclaring(ctx context.Context, command fsm.Transaction, declared []*declaration) (fsm.Answer, error) {
	if err := command.Validate(); err != nil {
		return fsm.Answer{}, err
	}
	// A repeated request with an idempotency key must take the same steps, and a limit's rejection is not stored.
	repeatable := idempotency.FromContext(ctx) == nil
	n.levels.Initialized(ctx)
	for attempt, adopt := 1, true; ; attempt++ {
		resolved, err := n.resolveDeclarations(ctx, command, declared, adopt)
		if err != nil {
			return fsm.Answer{}, err
		}
		answer, err := n.sendOnce(ctx, &resolved.command)
		answer = resolved.restorePositions(answer)
		switch full := answer.Code == fsm.CodeQuota && repeatable; {
		case err != nil || attempt == maxDeclareAttempts:
			return answer, err
		case full && resolved.level < fsm.DeclareLevel && n.applied.State().Level >= fsm.DeclareLevel:
			// The level has risen on the way, so neither the write's shape nor its mark got it the room.
		case full && adopt && resolved.adopts:
			adopt = false // recording a declaration must not fail a write that adds nothing else
		case answer.Code != fsm.CodeWrongKind || failedOperation(answer, command).Kind != fsm.OpDeclare:
			return answer, nil
		}
	}
}

// sendOnce is send for a command whose declarations are resolved.
func (n *Node) sendOnce(ctx context.Context, resolved *fsm.Transaction) (fsm.Answer, error) {
	original := n.skipCleanup(ctx, *resolved)
	command := n.expandPuts(ctx, original)
	body, err := fsm.EncodeBody(command)
	if err != nil {
		return fsm.Answer{}, err
	}
	if err := n.admit(ctx, command); err != nil {
		return fsm.Answer{}, err
	}
	answer, err := n.submit(ctx, fsm.KindApply, body)
	if err == nil {
		n.logImplied(ctx, answer, command)
	}
	return collapsePuts(answer, command, original), err
}

// failedOperation returns the operation that a rejection names, or the zero Operation.
func failedOperation(answer fsm.Answer, command fsm.Transaction) fsm.Operation {
	operations := appliedOperations(answer, command)
	if at := int(answer.At) - 1 - len(command.Conditions); at >= 0 && at < len(operations) {
		return operations[at]
	}
	return fsm.Operation{}
}

// resolvedCommand is a command whose declarations are complete, or dropped.
type resolvedCommand struct {
	command fsm.Transaction
	// level is the cluster's feature level when the declarations were resolved.
	level fsm.Level
	// dropped has the original positions of the dropped operations of the two branches.
	dropped [2][]int
	// adopts reports that a write without room is about to declare an existing item.
	adopts bool
}

// resolveDeclarations completes the declarations of a command from the local state. It refuses a path only
// after a linearizable read. Unless adopt is set, it drops those that would adopt an item without room.
func (n *Node) resolveDeclarations(ctx context.Context, command fsm.Transaction, declared []*declaration, adopt bool) (resolvedCommand, error) {
	resolved, err := resolveIn(n.applied.State(), command, declared, adopt)
	if err == nil {
		return resolved, nil
	}
	if _, err := n.Read(ctx); err != nil {
		return resolved, cmp.Or(errors.Unwrap(err), err)
	}
	return resolveIn(n.applied.State(), command, declared, adopt)
}

func resolveIn(state fsm.State, command fsm.Transaction, declared []*declaration, adopt bool) (resolvedCommand, error) {
	r := resolvedCommand{command: command, level: state.Level}
	for branch, operations := range [...]*[]fsm.Operation{&r.command.Operations, &r.command.Else} {
		kept := make([]fsm.Operation, 0, len(*operations))
		for i, o := range *operations {
			if o.Kind != fsm.OpDeclare {
				kept = append(kept, o)
				continue
			}
			d := declared[0]
			declared = declared[1:]
			declare, err := d.resolve(&state)
			if err != nil && !d.Optional {
				return r, d.refused(&state, err)
			}
			adopts := declare.Adopt != 0 && declare.Need == fsm.NeedNone
			if err != nil || !d.recordedAt(state.Level) || adopts && !adopt {
				r.dropped[branch] = append(r.dropped[branch], i)
			} else {
				kept, r.adopts = append(kept, declare.Operation()), r.adopts || adopts
			}
		}
		*operations = kept
	}
	return r, nil
}

// restorePositions converts the positions in a response to those of the command with all its declarations.
func (r resolvedCommand) restorePositions(answer fsm.Answer) fsm.Answer {
	dropped := r.dropped[0]
	if answer.Else {
		dropped = r.dropped[1]
	}
	for _, i := range dropped {
		if int(answer.At) > len(r.command.Conditions)+i {
			answer.At++
		}
		// The results of a rejected command describe a limit, and have no positions.
		if answer.Code == fsm.CodeOK && i < len(answer.Results) {
			answer.Results = slices.Insert(slices.Clone(answer.Results), i, tree.NullValue())
		}
	}
	return answer
}
