package recipe

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
)

// Firing is one attempt to run a scheduled time. It is valid until the function that it was
// passed to returns.
type Firing struct{ *firing }

type firing struct {
	schedule *Schedule
	lease    *lease
	// record is what the claim of the firing has stored.
	record scheduleRecord
	manual bool
	// committed reports that a Commit succeeded, and inDoubt that the last one did not reach a result.
	committed, inDoubt atomic.Bool
}

// Time returns the scheduled time in UTC. It is the same for every attempt, so it can serve as an
// idempotency key. For a manual firing, it is when the first attempt started.
func (f Firing) Time() time.Time { return f.record.open(f.manual).Time.UTC() }

// Manual reports whether [Schedule.RunNow] requested the firing.
func (f Firing) Manual() bool { return f.manual }

// Attempt returns how many times this scheduled time has been started, including this time.
// It includes attempts that were stopped gracefully, so it can exceed [ScheduleConfig.Attempts].
func (f Firing) Attempt() int { return f.record.open(f.manual).Started }

// Token returns the fencing token, which is greater than that of every earlier firing and attempt.
func (f Firing) Token() uint64 { return f.lease.token }

// Condition returns a write condition that is true during this attempt. Afterwards, a write with
// the condition fails with [ErrLost]; see [Held.Condition]. A later attempt may repeat such a write.
func (f Firing) Condition() cluster.Condition { return f.lease.held() }

// Commit cancels the firing's context and records the firing as successful. Any ops are committed
// in the same write, so their effect on the tree happens exactly once for each scheduled time.
// Call it last, and return its error. It waits as [Held.Unlock] does.
//
// It returns [ErrLost], and applies nothing, if this attempt has lost its lease. If the cluster
// could not be reached, the time is fired again, unless the write was applied. At a quota or the memory
// limit, a commit with ops can fail with [cluster.ErrQuota], even if the ops themselves add no data.
func (f Firing) Commit(ctx context.Context, ops ...cluster.Op) error {
	err := f.finish(ctx, "commit", nil, ops...)
	f.inDoubt.Store(transient(err))
	if err == nil {
		f.committed.Store(true)
	}
	return wrap("commit", f.schedule.path, err)
}

// finish atomically records the result, releases the lease and applies ops.
func (f Firing) finish(ctx context.Context, kind string, failure error, ops ...cluster.Op) error {
	record := f.record.finished(f.manual, failure, f.schedule.cfg.When)
	if len(ops) == 0 { // the caller's operations get no room beyond a limit
		ops = []cluster.Op{f.lease.consume()}
	}
	return f.lease.release(ctx, kind, append([]cluster.Op{f.schedule.put(record)}, ops...)...)
}

// abandon releases the lease and leaves the firing to be repeated. If unused is set, the attempt does not count.
func (f Firing) abandon(ctx context.Context, unused bool) {
	record := f.record
	if unused {
		record.open(f.manual).Used--
	}
	f.lease.leave(ctx, "abandon", f.schedule.put(record), f.lease.consume())
}

// run calls the function, and then finishes the firing or leaves it to be repeated.
func (f Firing) run(ctx context.Context, fire func(context.Context, Firing) error) {
	called, settled := false, false
	defer func() { // even if the function calls runtime.Goexit
		if !settled {
			f.abandon(ctx, !called || ctx.Err() != nil)
		}
	}()
	merged, stop := ctxutil.Merge(f.lease.ctx, ctx)
	defer stop()
	work := heldContext{merged, f.lease}
	if called = ctx.Err() == nil && work.Err() == nil; !called {
		return // the claim took too long, or Run is returning
	}
	failure := protect(func() error { return fire(work, f) })
	f.lease.Check()
	interrupted := ctx.Err() != nil || errors.Is(context.Cause(f.lease.ctx), ErrLost)
	settled = f.committed.Load()
	if !settled && (f.inDoubt.Load() || failure != nil && (interrupted || deleted(f.lease.node, f.lease.path, f.Token()))) {
		return
	}
	if failure != nil {
		f.schedule.cfg.Failed(f.Time(), failure)
	}
	// Giving up would repeat the firing. The lease does not expire while there is no leader.
	for !settled {
		err := f.finish(ctx, "finish", failure)
		if settled = !transient(err) || ctx.Err() != nil || deleted(f.lease.node, f.lease.path, f.Token()); !settled {
			ctxutil.Sleep(ctx, f.lease.ttl/RetriesPerTTL)
		}
	}
}
