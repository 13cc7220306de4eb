package web

import (
	"context"
	"errors"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// watchAccess authorizes the caller of an open watch, which may last for months. The request's goroutine
// and the timers of the stream use it.
type watchAccess struct {
	c *call
	// path is that of the query. A feed needs none, because its queries are the permission.
	path tree.Path

	// mu guards the call's permit and the fields below. It is held while Config.Authorize runs.
	mu sync.Mutex
	// refused is the first error of check.
	refused error
	// replaying reports that the watch has been allowed to use the history, and has not caught up yet.
	replaying bool
	// interrupt ends the watch of the current selection.
	interrupt context.CancelCauseFunc
	// panicked is the value with which Config.Authorize has panicked on the timer's goroutine, or nil.
	panicked any
}

// check authorizes the caller again, for the query's path and for the other paths that the watch has read.
func (a *watchAccess) check(reads []tree.Path) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refused == nil {
		a.refused = a.c.permit.Renew()
	}
	if a.refused == nil && !a.c.rights(Read, nil) {
		a.refused = a.c.requireReads(append([]tree.Path{a.path}, reads...))
	}
	if a.refused == nil && a.replaying {
		a.refused = a.c.requirePastReads(append([]tree.Path{a.path}, reads...))
	}
	return a.refused
}

// checkEvent is check for an event. After the Synced one, the watch needs no more history from before it began.
func (a *watchAccess) checkEvent(event cluster.Event) error {
	err := a.check(event.Reads())
	if event.Synced {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.replaying = false
	}
	return err
}

// checkPast is the function for cluster.GuardHistory. Its error ends the watch only if it has to replay a change.
func (a *watchAccess) checkPast(reads []tree.Path) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	err := a.c.requirePastReads(append([]tree.Path{a.path}, reads...))
	a.replaying = err == nil
	return err
}

// checkLinks is check for the reads of one result that follows links.
func (a *watchAccess) checkLinks(reads []tree.Path) error {
	a.mu.Lock()
	if a.refused == nil && a.c.selected.refusesLinks() {
		a.refused = errFeedLink
	}
	a.mu.Unlock()
	return a.check(reads)
}

// refusal returns the error of check without the node's wrapping, or nil.
func (a *watchAccess) refusal() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused
}

// selectFailed reports whether the function of a feed has returned an error that does not refuse the caller.
func (a *watchAccess) selectFailed() bool {
	_, failed := errors.AsType[concealedError](a.refusal())
	return failed
}

var errAuthorizePanicked = errors.New("panic in Config.Authorize")

// checkIdle is check for a timer. A panic there would end the process, so checkIdle keeps it for repanic.
func (a *watchAccess) checkIdle() (err error) {
	defer func() {
		if value := recover(); value != nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.panicked, err = value, errAuthorizePanicked
		}
	}()
	err = a.check(nil)
	if !errors.Is(err, errOtherQuery) {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refused != nil { // otherwise the stream has the new selection already
		a.interrupt(err)
	}
	return nil
}

// during returns a context that also ends when checkIdle finds another selection.
func (a *watchAccess) during(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx, a.interrupt = context.WithCancelCause(ctx)
	return ctx, a.interrupt
}

// reselect replaces the refusal errOtherQuery with the result of authorize, which may replace the call's permit and
// selection. Then it calls admit, which may use that permit.
func (a *watchAccess) reselect(authorize, admit func() error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refused = authorize()
	if a.refused != nil {
		return a.refused
	}
	err := admit()
	a.refused = a.c.permit.Refusal()
	return err
}

// repanic continues a panic of checkIdle on the request's goroutine, where the HTTP server recovers from it.
func (a *watchAccess) repanic() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.panicked != nil {
		panic(a.panicked)
	}
}
