package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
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
