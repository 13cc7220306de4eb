package recipe

import (
	"context"
	"time"

	leasing "example.com/gstate/internal/lease"
)

const (
	// RefreshesPerTTL is how many times per TTL a lease is refreshed. The lease
	// survives one refresh that is lost or delayed by a Raft election.
	RefreshesPerTTL = leasing.RenewalsPerTTL
	// RetriesPerTTL sets the retry interval: a failed refresh is retried after TTL
	// / RetriesPerTTL.
	RetriesPerTTL = leasing.RetriesPerTTL
)

// Term tracks a lease's deadline on the holder's monotonic clock. It is unrelated
// to Raft terms. The cluster counts the TTL from when it applies a refresh. A Term
// counts only [Reliable](ttl), from before that refresh was sent, so it expires
// before the lease does.
//
// The locks in this package manage their own Term. Use one directly if you refresh
// a lease by other means, such as the HTTP API. A Term never contacts the cluster.
// It is safe for concurrent use.
type Term struct{ deadline *leasing.Deadline }

// NewTerm returns a Term for a lease of duration ttl. sent is the time just before
// the write that granted the lease was sent. If the deadline passes, the Term's
// context, which is derived from ctx, is canceled with the result of late as its
// cause. late must not be nil or call the Term's methods, and may be called more
// than once. Call [Term.End] to release the Term's timer.
//
// If the deadline has already passed, the context may not be canceled yet when NewTerm
// returns. Call [Term.Check] before you start the protected work.
func NewTerm(ctx context.Context, ttl time.Duration, sent time.Time, late func() error) *Term {
	return &Term{leasing.NewDeadline(ctx, ttl, sent, late)}
}

// Reliable returns the part of a lease's ttl that its holder may rely on: four
// fifths. The rest is a margin for clock drift and for the holder to stop its work.
func Reliable(ttl time.Duration) time.Duration { return leasing.Reliable(ttl) }

// Context returns a context that is canceled when the deadline passes, [Term.End]
// is called, or the context passed to [NewTerm] is done.
func (t *Term) Context() context.Context { return t.deadline.Context() }

// Renew sets the deadline to sent + [Reliable](ttl). Call it after a successful
// refresh, with the time just before that refresh was sent. It does not revive a
// Term whose context is already canceled.
func (t *Term) Renew(sent time.Time) { t.deadline.Renew(sent) }

// Check cancels the Term's context if the deadline has passed. A timer normally
// does this, but can fire late after the process was paused, so call Check before
// acting on the lease.
func (t *Term) Check() { t.deadline.Check() }

// Left returns the time until the deadline, which is negative once the deadline has
// passed. [Term.End] does not affect it.
func (t *Term) Left() time.Duration { return t.deadline.Left() }

// End cancels the Term's context with cause and stops its timer. If the context is
// already canceled, it keeps its first cause.
func (t *Term) End(cause error) { t.deadline.End(cause) }
