package restore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
)

const (
	// partBytes is the size of one part of a backup. With its framing, a part fills one log entry.
	partBytes = propose.EntryBytes - 1<<10
	// partsInFlight is how many parts are uploaded at once: enough to keep the log busy, and few
	// enough not to delay other writes, which queue behind them.
	partsInFlight = 4
)

// Stager sends a write that is too large for one log entry: Stage uploads it, Prepare optionally has the
// nodes build its items, and Commit applies it. A cluster holds the parts of only one such write.
type Stager struct {
	Applied *applied.Publisher
	Tasks   *lifecycle.Group
	// Send submits a command that does not change the tree. It reports an unknown outcome as a plain failure.
	Send SubmitFunc
	// Submit submits a write, with the idempotency key and the audit records of its context.
	Submit SubmitFunc
	// Rejection returns the cause for which a response rejects its command, or nil.
	Rejection func(protocol.Answer) error
}

// SubmitFunc sends a command through the log, and waits for the state machine's response.
type SubmitFunc func(ctx context.Context, kind protocol.Kind, body []byte) (protocol.Answer, error)

// Commit submits the command that applies the staged parts.
func (s *Stager) Commit(ctx context.Context, kind protocol.Kind, body []byte) (protocol.Answer, error) {
	answer, err := s.Submit(ctx, kind, body)
	return answer, cmp.Or(err, stagingError(answer))
}

// stagingError returns ErrConflict if the result shows that the staged parts were discarded.
func stagingError(answer protocol.Answer) error {
	if answer.Code == protocol.CodeNotFound && answer.At == 0 {
		return fmt.Errorf("%w: another restore or large revert has superseded this one", protocol.ErrConflict)
	}
	return nil
}

// Stage uploads the output of write through the log to all members, and returns the reference to its parts.
func (s *Stager) Stage(ctx context.Context, write func(io.Writer) error, progress func(int64)) (protocol.Parts, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	u := &upload{
		stager: s, ctx: ctx, cancel: cancel, progress: progress,
		parts: protocol.Parts{Restore: rand.Uint64()},
		slots: make(chan struct{}, partsInFlight),
	}
	err := write(u)
	if err == nil && len(u.buffer) > 0 {
		err = u.flush()
	}
	u.wg.Wait()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return u.parts, err
}

// upload is an io.Writer that uploads its input to the state machine in parts.
type upload struct {
	stager   *Stager
	ctx      context.Context
	cancel   context.CancelCauseFunc
	parts    protocol.Parts
	buffer   []byte
	progress func(int64)

	// slots is a semaphore with capacity partsInFlight. wg tracks the uploading goroutines.
	slots chan struct{}
	wg    sync.WaitGroup
	mu    sync.Mutex
	// arrived is guarded by mu.
	arrived int64
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(partBytes-len(u.buffer), len(rest))
		u.buffer, rest = append(u.buffer, rest[:n]...), rest[n:]
		if len(u.buffer) < partBytes {
			break
		}
		if err := u.flush(); err != nil {
			return len(p) - len(rest), err
		}
	}
	return len(p), nil
}

// flush sends the buffer as the next part. The first part must be applied before any other is sent.
func (u *upload) flush() error {
	body, err := protocol.EncodePart(protocol.Part{Restore: u.parts.Restore, Number: u.parts.Count, Bytes: u.buffer})
	if err != nil {
		return err
	}
	size := int64(len(u.buffer))
	u.buffer = u.buffer[:0]
	if u.parts.Count++; u.parts.Count == 1 {
		u.send(body, size)
		return context.Cause(u.ctx)
	}
	select {
	case u.slots <- struct{}{}:
	case <-u.ctx.Done():
		return context.Cause(u.ctx)
	}
	u.wg.Go(func() {
		defer func() { <-u.slots }()
		u.send(body, size)
	})
	return nil
}

// send uploads one part, and cancels the whole upload if that fails.
func (u *upload) send(body []byte, size int64) {
	answer, err := u.stager.Send(u.ctx, protocol.KindStage, body)
	if err == nil {
		err = stagingError(answer)
	}
	if err == nil {
		err = u.stager.Rejection(answer)
	}
	if err != nil {
		u.cancel(err)
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.arrived += size
	u.progress(u.arrived)
}
