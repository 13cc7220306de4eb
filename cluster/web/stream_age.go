package web

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
)

// errAged ends a stream that has reached Config.MaxStreamAge.
var errAged = errors.New("the stream has reached its maximum age")

// reconnectSoon returns the last block of an aged stream. It makes an EventSource reconnect after 100 ms, and tells other
// clients that the node has not failed. The first event of the next stream restores the usual time; see withRetry.
// id, unless it is empty, replaces the ID of the last event.
func reconnectSoon(id string) jsonwrite.Content {
	return func(j *jsonwrite.Writer) {
		if id != "" {
			j.Text("id: ").Text(id).Text("\n")
		}
		j.Text("retry: 100\n\n")
	}
}

// streamAge counts the age of a stream. Only the request's goroutine uses it.
type streamAge struct {
	// young ends with errAged when the age has passed, or earlier with its parent.
	young  context.Context
	cancel context.CancelCauseFunc
	// timer is nil before start.
	timer *time.Timer
}

// newStreamAge returns an age that has not started. The caller must call stop.
func newStreamAge(parent context.Context) *streamAge {
	young, cancel := context.WithCancelCause(parent)
	return &streamAge{young: young, cancel: cancel}
}

// start begins to count the age. limit is Config.MaxStreamAge. passed is called on another goroutine, after young has ended.
func (a *streamAge) start(limit time.Duration, passed func()) {
	a.timer = time.AfterFunc(intake.StreamAge(limit), func() {
		a.cancel(errAged)
		passed()
	})
}

// hasPassed reports whether young has ended because of the age.
func (a *streamAge) hasPassed() bool { return context.Cause(a.young) == errAged }

func (a *streamAge) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.cancel(nil)
}
