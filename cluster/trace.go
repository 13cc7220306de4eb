package cluster

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/outbox"
)

// WriteTrace holds the timestamps of one write, from which a service can build
// tracing spans. [Config].Trace receives it on the writer's goroutine, with the
// writer's context, before the write call returns, so a slow callback delays only
// that caller. Each attempt of a transaction is a separate write.
//
// The leader's work lies between Sent and Committed. The context is not propagated
// to the leader, which batches the writes of all members.
type WriteTrace struct {
	// ID identifies the write. It is zero if the write was never sent.
	ID WriteID
	// Queued is when the write was submitted, Sent when it was first sent to the
	// leader, Committed when the leader reported the commit, and Applied when this
	// node had applied it. A time is zero if that stage was not reached before the
	// caller's context was done.
	Queued, Sent, Committed, Applied time.Time
	// Err is nil if the write was applied. Otherwise it matches the same error
	// variable as the error returned to the caller.
	Err error
}

// tracer adapts c.Trace to the outbox. It returns nil if there is none.
func (c Config) tracer() func(context.Context, outbox.Trace) {
	if c.Trace == nil {
		return nil
	}
	return func(ctx context.Context, t outbox.Trace) {
		c.Trace(ctx, WriteTrace{ID: WriteID(t.ID), Queued: t.Queued, Sent: t.Sent, Committed: t.Committed, Applied: t.Applied, Err: t.Err})
	}
}
