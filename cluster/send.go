package cluster

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
)

// A writer waits for its commit with every frame from Node.Decide to the outbox on its stack. With
// many writers, those frames leave the CPU's cache, and the garbage collector scans them all. Rare
// cases therefore have their own functions, which keeps their variables out of a plain write's frames.

const (
	// maxDeclareAttempts bounds how often a write is sent while other writes keep replacing the item at a path that it declares.
	maxDeclareAttempts = 16
	// maxOnceAttempts bounds how often a write is sent while other writes keep changing its markers.
	maxOnceAttempts = 64
	// maxOutdatedDoublings bounds the back-off of an outdated write at about 1 s. Such writes take no turns, so with a
	// short back-off the work would grow with the square of the number of callers.
	maxOutdatedDoublings = 10
)

// send prepares a write, submits it, and returns the response as if its command had been applied unchanged.
//
// The error is an *Error if a declaration has failed. Any other is the cause for which there is no response.
func (n *Node) send(ctx context.Context, w *prepare.Write) (protocol.Answer, error) {
	n.recordWrite(ctx, &w.Command)
	if w.Plain(n.applied.Level()) {
		return n.sendCommand(ctx, &w.Command)
	}
	return n.prepareAndSend(ctx, w)
}

// prepareAndSend repeats a write while the response shows that it was prepared for an outdated state.
func (n *Node) prepareAndSend(ctx context.Context, w *prepare.Write) (protocol.Answer, error) {
	if err := w.Validate(n.applied.State()); err != nil {
		return protocol.Answer{}, err
	}
	err := n.levels.Await(ctx, protocol.MinLevel) // the preparation depends on the level, which a starting node does not know
	if err != nil {
		return protocol.Answer{}, err
	}
	// A repeated request with an idempotency key must take the same steps, and a limit's rejection is not stored.
	repeatable := len(w.Declarations) > 0 && idempotency.FromContext(ctx) == nil
	for predictions, attempt, conflicts := 1, 1, 0; ; attempt++ {
		prepared, err := n.prepareWrite(ctx, w)
		if err != nil {
			return protocol.Answer{}, err
		}
		answer, err := n.sendCommand(ctx, &prepared.Command)
		outdated := err == nil && prepared.Outdated(answer)
		answer = prepared.Original(answer)
		switch full := answer.Code == protocol.CodeQuota && repeatable; {
		case outdated: // the caller has set no such condition, so only ctx ends the attempts
			ctxutil.Sleep(ctx, rand.N(time.Millisecond<<min(conflicts, maxOutdatedDoublings)))
			if ctx.Err() != nil {
				return protocol.Answer{}, context.Cause(ctx)
			}
			conflicts, attempt = conflicts+1, attempt-1
		case err == nil && predictions < maxOnceAttempts && w.Mispredicted(answer):
			if err := w.Validate(n.applied.State()); err != nil { // other operations are skipped now
				return protocol.Answer{}, err
			}
			predictions, attempt, w.NoAdoption = predictions+1, 0, false
		case err != nil || attempt == maxDeclareAttempts:
			return answer, err
		case full && prepared.Adopts:
			w.NoAdoption = true // recording a declaration must not fail a write that adds nothing else
		case !w.FailedAtDeclaration(answer):
			return answer, nil
		}
	}
}

// prepareWrite prepares a write for the local state. It refuses a declaration only after a linearizable read.
func (n *Node) prepareWrite(ctx context.Context, w *prepare.Write) (prepare.Prepared, error) {
	state := n.applied.State()
	if prepared, err := w.For(&state); err == nil {
		return prepared, nil
	}
	if _, err := n.Read(ctx); err != nil {
		return prepare.Prepared{}, cmp.Or(errors.Unwrap(err), err)
	}
	return w.For(new(n.applied.State()))
}

// Complete implements prepare.Declaration.
func (d *declaration) Complete(state *fsm.State) (declare protocol.Declare, send bool, err error) {
	if declare, err = d.resolve(state); err != nil && !d.Optional {
		return declare, false, d.refused(state, err)
	}
	return declare, err == nil && d.recordable(), nil
}

// bodyBuffers has the buffers of commands that have been answered.
var bodyBuffers = sync.Pool{New: func() any { return new([]byte) }}

// pooledBodyBytes is the largest buffer that is used again. The node's account does not cover the pool.
const pooledBodyBytes = 4 << 10

// sendCommand encodes and submits a command without changing it.
func (n *Node) sendCommand(ctx context.Context, command *protocol.Transaction) (protocol.Answer, error) {
	buf := bodyBuffers.Get().(*[]byte)
	body, err := protocol.EncodeBodyInto(*buf, *command)
	if err != nil {
		return protocol.Answer{}, err
	}
	if err := n.admit(ctx, *command); err != nil {
		return protocol.Answer{}, err
	}
	answer, err := n.submit(ctx, protocol.KindApply, body)
	if err == nil && cap(body) <= pooledBodyBytes { // after an error, the outbox may still have the body
		*buf = body
		bodyBuffers.Put(buf)
	}
	return answer, err
}
