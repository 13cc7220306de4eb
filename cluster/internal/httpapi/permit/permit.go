// Package permit keeps the authorization of an HTTP request valid across the request's waits.
//
// A request can wait in many places: for its body, for memory, for a revision, for a quorum or for another
// client. A Permit does not track these. It records every permission on which the request has relied, and
// [Permit.Confirm] checks them all again if the last authorization is out of date. Handlers confirm at the
// two points after which nothing can be taken back:
//
//   - A read confirms before the first byte of its response, when its data is fixed. [Permit.ServeRead] does
//     that for every route.
//   - A write confirms before it is submitted, and never afterwards, because a refusal means that nothing
//     was applied. If the caller's permissions may come from the tree, it calls [Permit.CatchUp] first.
package permit

import (
	"context"
	"time"

	"example.com/gstate/tree"
)

// maxAge is how long an authorization stays valid for a request that reads no newer state. A handler cannot observe
// whether it has blocked, in the read of a body for example, so it takes elapsed time as the sign of a wait.
// An ordinary request needs less time than this, even on a busy node. No read depends on maxAge to withhold data
// that was written after a revocation, because that write changes the revision.
const maxAge = 100 * time.Millisecond

// Source supplies the permissions of one request's caller. R is the type of a permission level.
type Source[R any] struct {
	// Authorize returns the caller's current permissions.
	Authorize func() (func(R, tree.Path) bool, error)
	// Revision returns the node's local revision.
	Revision func() uint64
	// Read makes a linearizable read. It is nil if Authorize does not depend on the tree.
	Read func(context.Context) (*tree.Tree, error)
	// Lost is the error for a caller that is still authenticated, but has lost a permission.
	Lost error
}

// Permit is the authorization of one request. It is not safe for concurrent use.
// A nil Permit allows everything.
type Permit[R any] struct {
	source Source[R]
	rights func(R, tree.Path) bool
	// revision is the local revision before the last call of Authorize, which may not have seen any later one.
	revision uint64
	// at is when that call returned, so that a slow Authorize does not outdate its own result.
	at time.Time
	// used lists what Allows has granted, unless the request is a stream.
	used   []use[R]
	stream bool
	// renewed reports that the permit has been out of date.
	renewed bool
	// pinned reports that the request reveals no item that is newer than its authorization.
	pinned bool
	// caughtUp reports that CatchUp has made its read.
	caughtUp bool
	// refusal is the first error of Confirm.
	refusal error
}

type use[R any] struct {
	right R
	path  tree.Path
}

// New authorizes a request that has just arrived.
func New[R any](source Source[R]) (*Permit[R], error) {
	p := &Permit[R]{source: source}
	return p, p.authorize()
}

func (p *Permit[R]) authorize() error {
	revision := p.source.Revision()
	rights, err := p.source.Authorize()
	if err != nil {
		return err
	}
	p.rights, p.revision, p.at = rights, revision, time.Now()
	return nil
}

// Allows reports whether the caller has right on path, and if so records that the request relies on it.
// The caller must not modify path afterwards.
func (p *Permit[R]) Allows(right R, path tree.Path) bool {
	if p == nil {
		return true
	}
	if !p.rights(right, path) {
		return false
	}
	if !p.stream {
		p.used = append(p.used, use[R]{right, path})
	}
	return true
}

// Confirm returns an error unless the caller still has all that Allows has granted. It authorizes the
// caller again only if the state has changed or maxAge has passed. After an error it always returns that error.
func (p *Permit[R]) Confirm() error {
	if p != nil && p.refusal == nil && !p.pinned && p.source.Revision() != p.revision {
		p.refusal = p.recheck()
	}
	return p.ConfirmIfOld()
}

// CatchUp confirms a write to items against a tree that has every write acknowledged before the request began.
// The local tree may still show a record's former owner. CatchUp waits for a quorum once for each request, and returns
// the error of that read, or a refusal as Confirm does. It does nothing without Source.Read.
func (p *Permit[R]) CatchUp(ctx context.Context) error {
	if p == nil || p.source.Read == nil || p.caughtUp {
		return p.Refusal()
	}
	_, err := p.source.Read(ctx)
	if err != nil {
		return err
	}
	p.caughtUp = true
	if p.refusal == nil {
		p.refusal = p.recheck()
	}
	return p.refusal
}

// ConfirmIfOld is like Confirm, but ignores changes of the state, which a busy node has at any time. It is for a step
// that reveals no state, such as the arrival of a body or the submission of a write.
func (p *Permit[R]) ConfirmIfOld() error {
	if p == nil {
		return nil
	}
	if p.refusal == nil && time.Since(p.at) >= maxAge {
		p.refusal = p.recheck()
	}
	return p.refusal
}

// Pin declares that the request will reveal no items, or only those of a tree that it took before New, so that Confirm
// may ignore later changes of the state. If the request has waited, Pin declares nothing and returns false.
func (p *Permit[R]) Pin() bool {
	if p == nil {
		return true
	}
	p.pinned = !p.renewed && time.Since(p.at) < maxAge
	return p.pinned
}

func (p *Permit[R]) recheck() error {
	p.renewed = true
	if err := p.authorize(); err != nil {
		return err
	}
	for _, u := range p.used {
		if !p.rights(u.right, u.path) {
			return p.source.Lost
		}
	}
	return nil
}

// Refusal returns the error with which Confirm has failed, or nil.
func (p *Permit[R]) Refusal() error {
	if p == nil {
		return nil
	}
	return p.refusal
}

// Renew authorizes the caller of a stream for its next part. A stream checks its paths again for each part, so
// the permit records no more of them.
func (p *Permit[R]) Renew() error {
	if p == nil {
		return nil
	}
	p.used, p.stream = nil, true
	return p.authorize()
}
