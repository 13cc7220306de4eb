package web

import (
	"errors"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// watchAccess authorizes the caller of an open watch, which may last for months. The request's goroutine
// and the keep-alive timer both use it.
type watchAccess struct {
	c     *call
	query tree.Query

	// mu guards the call's permit and the fields below. It is held while Config.Authorize runs.
	mu sync.Mutex
	// refused is the first error of check.
	refused error
	// replaying reports that the watch has been allowed to use the history, and has not caught up yet.
	replaying bool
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
		a.refused = a.c.requireReads(append([]tree.Path{a.query.Path()}, reads...))
	}
	if a.refused == nil && a.replaying {
		a.refused = a.c.requirePastReads(append([]tree.Path{a.query.Path()}, reads...))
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
	err := a.c.requirePastReads(append([]tree.Path{a.query.Path()}, reads...))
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

// selectFailed reports whether FeedConfig.Select has returned an error that does not refuse the caller.
func (a *watchAccess) selectFailed() bool {
	_, failed := errors.AsType[concealedError](a.refusal())
	return failed
}

var errAuthorizePanicked = errors.New("panic in Config.Authorize")

// checkIdle is check for the keep-alive timer. A panic there would end the process, so checkIdle keeps it for repanic.
func (a *watchAccess) checkIdle() (err error) {
	defer func() {
		if value := recover(); value != nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.panicked, err = value, errAuthorizePanicked
		}
	}()
	return a.check(nil)
}

// repanic continues a panic of checkIdle on the request's goroutine, where the HTTP server recovers from it.
func (a *watchAccess) repanic() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.panicked != nil {
		panic(a.panicked)
	}
}
