package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// ScheduleConfig configures a [Schedule]. A zero field other than When takes its default.
type ScheduleConfig struct {
	// When gives the scheduled times, for example [Every] or a parsed cron expression.
	When Timetable
	// Missed selects what happens to times that pass while no instance runs the schedule,
	// the cluster is unavailable, or an earlier firing is still running. The default is
	// [RunLatest].
	Missed Missed
	// TTL is the lease of a firing, and so roughly the time until a crashed one is repeated.
	// It must be at least [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Failed is called with the function's error, or with an error that holds its panic and
	// stack trace. The default logs to [log/slog].
	Failed func(scheduled time.Time, err error)
}

// Schedule calls a function at scheduled times, each on one of the instances that call
// [Schedule.Run]. Firings are in order of time and do not overlap. Between firings, a schedule
// holds no lease and causes no writes. It is safe for concurrent use.
type Schedule struct {
	node Node
	path tree.Path
	// status holds a ScheduleStatus. running is the lease of the firing in progress.
	status, running tree.Path
	cfg             ScheduleConfig
}

// ScheduleStatus is the stored state of a [Schedule], the child "status" of its path.
type ScheduleStatus struct {
	// Since is the time up to which the schedule is done: the last time that was run or skipped,
	// or when the schedule first ran.
	Since time.Time `json:"since"`
	// Next is the next time, or that of the unfinished firing. It is zero if there are no more.
	Next time.Time `json:"next,omitzero"`
	// Attempts is how often the firing at Next has been started.
	Attempts int `json:"attempts,omitzero"`
	// Last is the result of the last finished firing. It is zero if there was none.
	Last FiringResult `json:"last,omitzero"`
}

// FiringResult is the result of a finished [Firing].
type FiringResult struct {
	// Time is the scheduled time, and Finished is when the firing ended.
	Time     time.Time `json:"time"`
	Finished time.Time `json:"finished"`
	// Error is the first 1,024 bytes of the function's error, or empty after a success.
	Error string `json:"error,omitzero"`
}

// NewSchedule returns the schedule stored at path, which must not be used for anything else.
// It does not contact the cluster. It returns an error if node is nil, path is empty or
// invalid, or a field of cfg is out of range.
func NewSchedule(node Node, path tree.Path, cfg ScheduleConfig) (*Schedule, error) {
	var err error
	switch cfg.TTL, err = validateLeased(node, path, cfg.TTL); {
	case err != nil:
	case cfg.When == nil:
		err = fmt.Errorf("%w: When is nil", cluster.ErrInvalid)
	case cfg.Missed > RunNone:
		err = fmt.Errorf("%w: Missed is %d, must be RunLatest, RunAll or RunNone", cluster.ErrInvalid, cfg.Missed)
	default:
		_, err = nextTime(cfg.When, time.Now())
	}
	if err != nil {
		return nil, wrap("new schedule", path, err)
	}
	path = slices.Clone(path)
	if cfg.Failed == nil {
		cfg.Failed = func(at time.Time, err error) { slog.Error("firing failed", "path", path, "time", at, "error", err) }
	}
	return &Schedule{node: node, path: path, status: path.Child("status"), running: path.Child("running"), cfg: cfg}, nil
}

// Status returns the schedule's state from the local tree, without blocking. It is zero before
// the first [Schedule.Run]. The error is [cluster.ErrWrongKind] if the path holds other data.
func (s *Schedule) Status() (ScheduleStatus, error) {
	status, err := s.statusIn(s.node.Tree())
	return status, wrap("status", s.path, err)
}

func (s *Schedule) statusIn(t *tree.Tree) (status ScheduleStatus, err error) {
	if item, ok := t.Get(s.status); ok {
		err = decode(item.Value(), &status)
	} else if item, _ := t.Get(s.path); item.IsLeaf() {
		err = fmt.Errorf("%w: expected an object, got %v", cluster.ErrWrongKind, item.Kind())
	}
	return status, err
}

// Run competes for each scheduled time, and calls fire for those that this instance claims. A new
// schedule starts with the first time after the first call of Run. A time is due when the wall
// clock of any running instance has reached it. A clock that goes back repeats no time, and one
// that jumps ahead counts as an outage.
//
// fire's context is canceled when ctx is done, and before another instance can repeat the firing.
// If the instance crashes, or fire returns an error after that cancellation, the same time is fired
// again, whatever [ScheduleConfig.Missed] says. Use [Firing.Commit] for writes that must happen
// exactly once. Any other error or panic is recorded as the firing's result, and is not retried.
// A function that hangs delays all later times.
//
// Run always returns an error: the cause of ctx, [cluster.ErrClosed], or a failure such as
// [cluster.ErrWrongKind] when the path holds other data.
func (s *Schedule) Run(ctx context.Context, fire func(ctx context.Context, f Firing) error) error {
	if fire == nil {
		return wrap("run", s.path, fmt.Errorf("%w: the function is nil", cluster.ErrInvalid))
	}
	for first := true; ; {
		err := s.step(ctx, first, fire)
		switch {
		case ctx.Err() != nil:
			return wrap("run", s.path, context.Cause(ctx))
		case err == nil:
			first = false
		case transient(err), errors.Is(err, cluster.ErrQuota):
			wait(ctx, s.cfg.TTL/RetriesPerTTL)
		case !rejected(err):
			return wrap("run", s.path, err)
		}
	}
}

// step makes one write or firing, or else waits until there may be one to make.
func (s *Schedule) step(ctx context.Context, first bool, fire func(context.Context, Firing) error) error {
	state, now := s.node.Tree(), time.Now()
	if _, running := state.Get(s.running); running {
		return awaitChange(ctx, s.node, s.path, state, time.Time{})
	}
	stored, err := s.statusIn(state)
	if err != nil {
		return err
	}
	status, due, err := s.advance(stored, now)
	if err != nil {
		return err
	}
	store := cluster.Put(s.status, status).If(unchanged(state, s.status), cluster.Missing(s.running))
	switch {
	case due:
		entry, err := acquireLease(ctx, s.node, s.running, map[string]any{"owner": rand.Text()}, s.cfg.TTL, store)
		if err == nil {
			entry.startRefresh()
			Firing{&firing{schedule: s, lease: entry, status: status}}.run(ctx, fire)
		}
		return err
	// During a deploy that changes When, the instances disagree about Next. Each corrects it only once.
	case !status.Since.Equal(stored.Since), first && !status.Next.Equal(stored.Next):
		_, err = s.node.Apply(ctx, store)
		return err
	}
	return awaitChange(ctx, s.node, s.path, state, status.Next)
}

// advance returns the status to store at the given time, and whether that starts a firing.
func (s *Schedule) advance(status ScheduleStatus, now time.Time) (_ ScheduleStatus, due bool, err error) {
	if status.Since.IsZero() {
		status.Since = now
	}
	if status.Attempts == 0 {
		if status.Next, err = nextTime(s.cfg.When, status.Since); err != nil || !reached(status.Next, now) {
			return status, false, err
		}
		if s.cfg.Missed != RunAll {
			status.Next = latestTime(s.cfg.When, status.Next, now)
		}
		if s.cfg.Missed == RunNone && now.Sub(status.Next) > onTime {
			status.Since = status.Next
			status.Next, err = nextTime(s.cfg.When, status.Since)
			return status, false, err
		}
	}
	status.Attempts++
	return status, true, nil
}

// Timetable gives the times of a [Schedule]. The schedules of common cron libraries implement it.
type Timetable interface {
	// Next returns the first time after t, or the zero time if there is none. t is in the local
	// time zone, which may differ between instances.
	Next(t time.Time) time.Time
}

// Every returns the multiples of a positive interval, counted as by [time.Time.Truncate]:
// Every(time.Hour) is each full hour, and Every(24*time.Hour) is each midnight in UTC.
func Every(interval time.Duration) Timetable { return every(interval) }

type every time.Duration

func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// Missed is a rule for the times that a [Schedule] has missed.
type Missed uint8

const (
	// RunLatest fires the latest missed time, and skips the earlier ones.
	RunLatest Missed = iota
	// RunAll fires every missed time, in order.
	RunAll
	// RunNone skips every time that is more than 5 s ago, and is otherwise like RunLatest.
	RunNone
)

// onTime is how late a firing may start under RunNone. It covers a Raft election.
const onTime = 5 * time.Second

// nextTime calls when.Next, and rejects a result that would make a schedule fire without end.
func nextTime(when Timetable, t time.Time) (time.Time, error) {
	next := when.Next(t.Round(0).Local())
	if reached(next, t) {
		return next, fmt.Errorf("%w: When.Next(%v) is %v, must be later", cluster.ErrInvalid, t.Round(0), next)
	}
	return next, nil
}

// reached reports whether there is a time t, and it is not after now.
func reached(t, now time.Time) bool { return !t.IsZero() && !t.After(now) }

// latestTime returns the last time that is not after now. first is one such time.
func latestTime(when Timetable, first, now time.Time) time.Time {
	// Stepping keeps the phase of a timetable whose Next only adds an interval.
	const steps = 1000
	latest := first
	for range steps {
		next, err := nextTime(when, latest)
		if err != nil || !reached(next, now) {
			return latest
		}
		latest = next
	}
	// A long outage may have missed billions of times. Bisect: no time after high has been reached.
	for low, high := latest.Add(-1), now; high.Sub(low) > 1; {
		middle := low.Add(high.Sub(low) / 2)
		if next, err := nextTime(when, middle); err == nil && reached(next, now) {
			low, latest = middle, next
		} else {
			high = middle
		}
	}
	return latest
}

// Firing is one attempt to run a scheduled time. It is valid until the function that it was
// passed to returns.
type Firing struct{ *firing }

type firing struct {
	schedule *Schedule
	lease    *lease
	// status is what the claim of the firing has stored.
	status ScheduleStatus
	// committed reports that a Commit succeeded, and inDoubt that the last one did not reach a result.
	committed, inDoubt atomic.Bool
}

// Time returns the scheduled time in UTC. It is the same for every attempt, so it can serve as an
// idempotency key.
func (f Firing) Time() time.Time { return f.status.Next.UTC() }

// Attempt returns how many times this scheduled time has been started, including this time.
func (f Firing) Attempt() int { return f.status.Attempts }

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
// could not be reached, the time is fired again, unless the write was applied.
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
	status := ScheduleStatus{Since: f.Time(), Last: FiringResult{f.Time(), time.Now(), reasonOf(failure)}}
	status.Next, _ = nextTime(f.schedule.cfg.When, f.Time()) // the next step reports the error
	return f.lease.release(ctx, kind, append([]cluster.Op{cluster.Put(f.schedule.status, status)}, ops...)...)
}

// run calls the function, and then finishes the firing or leaves it to be repeated.
func (f Firing) run(ctx context.Context, fire func(context.Context, Firing) error) {
	settled := false
	defer func() { // even if the function calls runtime.Goexit
		if !settled {
			f.lease.leave(ctx, "abandon")
		}
	}()
	merged, stop := mergeContexts(f.lease.ctx, ctx)
	defer stop()
	work := heldContext{merged, f.lease}
	if work.Err() != nil {
		return // the claim took too long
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
			wait(ctx, f.lease.ttl/RetriesPerTTL)
		}
	}
}
