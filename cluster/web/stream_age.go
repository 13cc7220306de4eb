package web

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster/internal/httpapi/intake"
)

// errAged ends a stream that has reached Config.MaxStreamAge.
var errAged = errors.New("the stream has reached its maximum age")

// reconnectSoon is the last block of an aged stream. It makes an EventSource reconnect after 100 ms, and tells other
// clients that the node has not failed. The first event of the next stream restores the usual time; see withRetry.
func reconnectSoon(j *jsonWriter) { j.text("retry: 100\n\n") }

// streamAge cancels a context with errAged. Only the request's goroutine uses it.
type streamAge struct {
	cancel context.CancelCauseFunc
	// timer is nil before start.
	timer *time.Timer
}

// withStreamAge returns a context that ends with ctx, or when the age has passed. The caller must call stop.
func withStreamAge(ctx context.Context) (context.Context, *streamAge) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &streamAge{cancel: cancel}
}

// start begins to count the age. limit is Config.MaxStreamAge.
func (a *streamAge) start(limit time.Duration) {
	a.timer = time.AfterFunc(intake.StreamAge(limit), func() { a.cancel(errAged) })
}

func (a *streamAge) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.cancel(nil)
}
