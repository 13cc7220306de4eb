package transport

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/internal/names"
)

// Call sends a request to the node with the ID to and returns the response of its
// handler for kind, which may be empty. It blocks while it dials the node if
// necessary, waits for flow-control capacity, and waits for the response. If ctx is
// done first, Call returns immediately, the handler's context is cancelled and any
// late response is dropped. A call to this node's own ID runs the handler without a
// connection, under the same limits.
//
// Call takes ownership of body, and the caller owns the response. Give long-running
// calls a deadline, because each one counts against the peer's Config.MaxRequests.
// Every error is a [*CallError].
func (t *Transport) Call(ctx context.Context, to string, kind Kind, body []byte) ([]byte, error) {
	result := t.call(ctx, to, kind, body)
	if result.err != nil {
		return nil, &CallError{To: to, Kind: kind, Sent: result.sent, Err: result.err}
	}
	return result.response, nil
}

// call implements Call without wrapping the error. It checks ctx first, so that an
// already cancelled call never sends its request.
func (t *Transport) call(ctx context.Context, to string, kind Kind, body []byte) outcome {
	if err := ctx.Err(); err != nil {
		return outcome{err: err}
	}
	if to == t.cfg.ID {
		return t.callSelf(ctx, kind, body)
	}
	l, err := t.connect(ctx, to)
	for errors.Is(err, names.ErrPending) { // only ctx limits the wait for a slow lookup
		l, err = t.connect(ctx, to)
	}
	if err != nil {
		return outcome{err: err}
	}
	return l.call(ctx, kind, body)
}

// callSelf runs a local handler with the same limits and contexts as a remote call,
// so that a single-node cluster shows the same failures as a larger one.
func (t *Transport) callSelf(ctx context.Context, kind Kind, body []byte) outcome {
	size := len(body)
	if size > t.cfg.MaxBodyBytes {
		return outcome{err: tooLarge("request", size, t.cfg.MaxBodyBytes)}
	}
	if err := t.localWindow.acquire(ctx, size); err != nil {
		return outcome{err: causeOr(t.ctx, err)}
	}
	handling, cancel := context.WithCancel(t.ctx)
	done := make(chan outcome, 1)
	started := t.start(func() {
		defer cancel()
		defer t.localWindow.release(size)
		done <- t.handleSelf(handling, kind, body)
	})
	if !started {
		cancel()
		return outcome{err: ErrClosed}
	}
	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		cancel()
		return outcome{sent: true, err: ctx.Err()}
	case <-t.ctx.Done():
		return outcome{sent: true, err: ErrClosed}
	}
}

// handleSelf runs a local handler and returns the same outcome that a remote caller would get.
func (t *Transport) handleSelf(ctx context.Context, kind Kind, body []byte) outcome {
	response, failed := respond(ctx, t.handlers[kind].Load(), t.cfg.ID, body, t.cfg.MaxBodyBytes)
	if failed != nil {
		return outcome{sent: true, err: failed.err()}
	}
	return outcome{response: response}
}

// respond runs a handler, which is nil if none is registered, and returns either a response of at
// most limit bytes or a failure.
func respond(ctx context.Context, h *Handler, from string, body []byte, limit int) ([]byte, *failure) {
	if h == nil || *h == nil {
		return nil, &failure{code: failedKind}
	}
	response, err := (*h)(ctx, from, body)
	switch {
	case err != nil:
		return nil, &failure{code: failedHandler, text: err.Error()}
	case len(response) > limit:
		return nil, &failure{code: failedTooLarge, text: overLimit(len(response), limit)}
	}
	return response, nil
}

// tooLarge returns the error for a body that exceeds limit.
func tooLarge(what string, size, limit int) error {
	return fmt.Errorf("%s: %w: %s", what, ErrTooLarge, overLimit(size, limit))
}

func overLimit(size, limit int) string {
	return fmt.Sprintf("%d bytes, the limit is %d", size, limit)
}
