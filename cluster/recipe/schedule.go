package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// DefaultScheduleAttempts is the default of [ScheduleConfig].Attempts.
const DefaultScheduleAttempts = 5

// ErrFiringCrashed is passed to [ScheduleConfig].Failed for a firing that has used all its attempts.
var ErrFiringCrashed = errors.New("the firing crashed or lost its lease in every attempt")

// ScheduleConfig configures a [Schedule]. A zero field other than When takes its default.
type ScheduleConfig struct {
	// When gives the scheduled times, for example [Every], [Daily] or a parsed cron expression.
	When Timetable
	// Missed selects what happens to times that pass while no instance runs the schedule, the
	// cluster is unavailable, the schedule is paused, or an earlier firing is still running.
	// The default is [RunLatest].
	Missed Missed
	// TTL is the lease of a firing, and so roughly the time until a crashed one is repeated.
	// It must be at least [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Attempts is how often one firing may crash its instance or lose its lease before it is
	// recorded as failed. An attempt that ends because the context of [Schedule.Run] is done
	// does not count. It must not be negative. The default is [DefaultScheduleAttempts].
	Attempts int
	// Failed is called with the function's error, with an error that holds its panic and stack
	// trace, or with [ErrFiringCrashed]. It also reports problems that the schedule works around:
	// a fault of When as [cluster.ErrInvalid], at most once a minute for each Run, and a damaged
	// item or a status over a minute ahead of the clock as [cluster.ErrWrongKind].
	// The default logs to [cluster.Node.Logger].
	Failed func(scheduled time.Time, err error)
}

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

// Schedule calls a function at scheduled times, each on one of the instances that call
// [Schedule.Run]. Firings do not overlap, and with correct clocks the times fire in order. Between firings, a
// schedule holds no lease and causes no writes, unless its instances have different timetables.
// It is safe for concurrent use.
//
// A schedule stores its progress in the item "status" below its path. To restart a schedule from the current time,
// remove that item. A damaged status is reported to [ScheduleConfig.Failed] and replaced. If its field "since" is
// lost, the schedule restarts from the current time.
//
// If an instance's clock jumps ahead, that instance fires later times early, and they do not fire again. If the jump was
// more than about a minute, the times that it has skipped still fire when the clock of another instance, or the corrected one,
// reaches them. For the same reason, a clock that is over a minute behind can fire times that were skipped after an outage or a pause.
// [RunAll] skips no time, so after such a jump nothing fires until the true time has caught up, and Failed reports that. The same
// applies if the clock was ahead at a schedule's first Run. Remove the status to resume at once.
//
// While instances run with different timetables, [ScheduleStatus.Next] can change twice per TTL. For a schedule
// that only [Schedule.RunNow] fires, let the timetable return a time in the year 9999.
type Schedule struct {
	node   Node
	recipe cluster.Recipe
	path   tree.Path
	// The children of path; see schedule_status.go.
	status, running, paused, requested tree.Path
	cfg                                ScheduleConfig
}

// NewSchedule returns the schedule stored at path, which must not be used for anything else.
// It does not contact the cluster. It returns an error if node is nil, path is empty or
// invalid, a field of cfg is out of range, or cfg.When fails for every time from now on.
func NewSchedule(node Node, path tree.Path, cfg ScheduleConfig) (*Schedule, error) {
	var err error
	switch cfg.TTL, err = validateLeased(node, path, cfg.TTL); {
	case err != nil:
	case cfg.Missed > RunNone:
		err = fmt.Errorf("%w: Missed is %d, must be RunLatest, RunAll or RunNone", cluster.ErrInvalid, cfg.Missed)
	case cfg.Attempts < 0:
		err = fmt.Errorf("%w: Attempts is %d, must not be negative", cluster.ErrInvalid, cfg.Attempts)
	default:
		err = validateTimetable(cfg.When)
	}
	if err != nil {
		return nil, wrap("new schedule", path, err)
	}
	return newSchedule(node, path, cfg), nil
}

// ScheduleAt returns the schedule stored at path, for a program that does not know its timetable.
// Every method works except [Schedule.Run]. ScheduleAt does not contact the cluster. It returns an
// error if node is nil, or path is empty or invalid.
func ScheduleAt(node Node, path tree.Path) (*Schedule, error) {
	if err := validate(node, path); err != nil {
		return nil, wrap("schedule at", path, err)
	}
	return newSchedule(node, path, ScheduleConfig{}), nil
}

func newSchedule(node Node, path tree.Path, cfg ScheduleConfig) *Schedule {
	path = slices.Clone(path)
	cfg.Attempts = cmp.Or(cfg.Attempts, DefaultScheduleAttempts)
	if cfg.Failed == nil {
		cfg.Failed = func(at time.Time, err error) { logFailure(node, "firing failed", path, err, "firing", at) }
	}
	return &Schedule{
		node: node, recipe: declaration(path, KindSchedule, cluster.ClassProgress, scheduleLayout.acceptsAs(KindSchedule)), path: path, cfg: cfg,
		status: path.Child("status"), running: path.Child("running"), paused: path.Child("paused"), requested: path.Child("requested"),
	}
}

// Run competes for each scheduled time, and calls fire for those that this instance claims. A new
// schedule starts with the first time after the first call of Run. A time is due when the wall
// clock of any running instance has reached it. A clock that goes back repeats no time. For one
// that jumps ahead, see [Schedule].
//
// A changed timetable applies from the call of Run, or from the first time that the previous
// timetable has missed if that is earlier. While instances with different timetables run, the
// times of all of them fire, and a time that they share fires once.
//
// fire's context is canceled when ctx is done or the firing's lease is lost, as described at [Held.Context].
// If the instance crashes, or fire returns an error after that cancellation, the same time is fired
// again, whatever [ScheduleConfig.Missed] says, within the limit of [ScheduleConfig.Attempts]. Use
// [Firing.Commit] for writes that must happen exactly once. Any other error or panic is recorded as
// the firing's result, and is not retried. A function that hangs delays all later times.
//
// Run always returns an error: the cause of ctx, [cluster.ErrClosed], or a failure such as
// [cluster.ErrWrongKind] when the path holds other data. It fails at once with [cluster.ErrInvalid] if the
// timetable has no time in the past or the future, like 30 February. A timetable that has ended is no error.
func (s *Schedule) Run(ctx context.Context, fire func(ctx context.Context, f Firing) error) error {
	switch {
	case fire == nil:
		return wrap("run", s.path, fmt.Errorf("%w: the function is nil", cluster.ErrInvalid))
	case s.cfg.When == nil:
		return wrap("run", s.path, fmt.Errorf("%w: the schedule has no timetable; use NewSchedule", cluster.ErrInvalid))
	case neverHadTime(s.cfg.When, time.Now().UTC()):
		return wrap("run", s.path, errNoTime)
	}
	run := &scheduleRun{Schedule: s, fire: fire, started: time.Now().UTC()}
	for ctx.Err() == nil {
		switch err := run.step(ctx); {
		case err == nil, ctx.Err() != nil:
		case transient(err), errors.Is(err, cluster.ErrQuota):
			ctxutil.Sleep(ctx, s.cfg.TTL/RetriesPerTTL)
		case !rejected(err):
			return wrap("run", s.path, err)
		}
	}
	return wrap("run", s.path, context.Cause(ctx))
}
