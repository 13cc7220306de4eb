package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// toleratedSkew is how far the clock of another instance may be ahead before a schedule reports it.
const toleratedSkew = time.Minute

// scheduleRun is the state of one call of Schedule.Run.
//
// A timetable is code, so instances cannot compare theirs. The stored Next takes its place: it says that the
// timetable in force has no time between Since and Next. An instance whose own timetable has such a time,
// from before the instance started, has brought a new timetable, and that time was never missed.
type scheduleRun struct {
	*Schedule
	fire    func(context.Context, Firing) error
	started time.Time
	// announced reports that the stored Next has been this instance's own at least once.
	announced bool
	// raised is the value of Since at which this instance last moved Next to a later time.
	raised time.Time
	// recheck is when to replace a stored Next that is earlier than this instance's own, or zero if they agree.
	recheck time.Time
	// reportedAt is when report last called Failed, and reportedFor is the time that it passed.
	reportedAt, reportedFor time.Time
}

// step makes one write or firing, or else waits until there may be one to make.
func (r *scheduleRun) step(ctx context.Context) error {
	state, now := r.node.Tree(), time.Now().UTC()
	if err := checkPath(ctx, r.node, r.recipe, state); err != nil {
		return err
	}
	if lease, running := state.Get(r.running); running {
		if withField("owner")(lease) {
			return awaitChange(ctx, r.node, r.path, state, time.Time{})
		}
		damage := fmt.Errorf("%w: removed the item running, which is not the lease of a firing", cluster.ErrWrongKind)
		return r.writeAndReport(ctx, cluster.Remove(r.running).If(unchanged(state, r.running)), now, damage)
	}
	item, _ := state.Get(r.path)
	stored, damage := readScheduleRecord(item)
	times := guardedTimetable{when: r.cfg.When}
	record := r.upcoming(stored, &times, now)
	if damage != nil {
		return r.writeAndReport(ctx, r.replace(state, record), now, fmt.Errorf("replaced a damaged status: %w", damage))
	}
	_, paused := state.Get(r.paused)
	_, requested := state.Get(r.requested)
	manual := requested || !record.Manual.Time.IsZero()
	moved, elsewhere := record.movedTo(now)
	if elsewhere && !manual {
		if record.Attempts > 0 && !paused { // the move would forget the unfinished firing, which has begun early anyway
			return r.start(ctx, state, record, false, now)
		}
		return r.stepIn(ctx, state, moved, paused, now)
	}
	due := !manual && !paused && r.applyMissed(&record, &times, now)
	if times.fault != nil {
		r.report(times.faultAt, times.fault)
	} else {
		r.reportClock(record, now)
	}
	switch {
	case manual || due:
		return r.start(ctx, state, record, manual, now)
	case !record.Since.Equal(stored.Since), record.Attempts != stored.Attempts, !times.stuck && r.corrects(stored, record.Next, now):
		return r.correct(ctx, state, stored, record)
	}
	r.announced = true
	if record.Next.Equal(stored.Next) {
		r.recheck = time.Time{}
	} else if r.recheck.IsZero() {
		r.recheck = now.Add(r.cfg.TTL)
	}
	// The wait is never unbounded, because a timetable that has failed may recover.
	until := now.Add(clockCheck)
	for _, t := range []time.Time{record.Next, stored.Next.Add(onTime), r.recheck} {
		if t.After(now) && t.Before(until) {
			until = t
		}
	}
	return awaitChange(ctx, r.node, r.path, state, until)
}

// stepIn is step for an instance whose clock is outside the stored record's period. record has the period of that clock. It is
// stored only with a firing, because instances whose clocks disagree would otherwise replace each other's period without a pause.
func (r *scheduleRun) stepIn(ctx context.Context, state *tree.Tree, record scheduleRecord, paused bool, now time.Time) error {
	times := guardedTimetable{when: r.cfg.When}
	record.Next = times.Next(record.Since)
	if !paused && r.applyMissed(&record, &times, now) {
		return r.start(ctx, state, record, false, now)
	}
	r.reportClock(record, now)
	until := now.Add(clockCheck)
	if record.Next.After(now) {
		until = record.Next
	}
	return awaitChange(ctx, r.node, r.path, state, until)
}

// upcoming returns the record with Next set to this instance's first time that is not done.
func (r *scheduleRun) upcoming(stored scheduleRecord, times *guardedTimetable, now time.Time) scheduleRecord {
	record := stored.reconcile(now)
	if record.Since.IsZero() {
		record = scheduleRecord{Since: now, Last: record.Last, Manual: record.Manual}
	}
	if record.Attempts > 0 {
		return record
	}
	record.Next = times.nextOrStored(record.Since, record.Next)
	for next, ok := record.following(); ok; next, ok = record.following() {
		record = next
		record.Next = times.Next(record.Since)
	}
	// This instance's timetable does not apply up to begin.
	begin := slices.MinFunc([]time.Time{r.started, now}, time.Time.Compare)
	switch {
	case reached(stored.Next, begin):
		begin = stored.Next.Add(-1)
	case stored.Next.IsZero() && !stored.Ended && stored.Last.Time.IsZero():
		return record // nothing is known about an earlier timetable
	}
	if reached(record.Next, begin) {
		record.Since, record.Next = begin, times.Next(begin)
	}
	return record
}

// applyMissed skips the times that the rule for missed times excludes, and reports whether record.Next is due.
func (r *scheduleRun) applyMissed(record *scheduleRecord, times *guardedTimetable, now time.Time) (due bool) {
	if !reached(record.Next, now) {
		return false
	}
	if record.Attempts > 0 || r.cfg.Missed == RunAll {
		return true
	}
	first := record.Next
	record.Next = latestTime(times, first, now)
	skipped := period{record.Since, record.Next}
	due = r.cfg.Missed != RunNone || now.Sub(record.Next) <= onTime
	if !due {
		skipped.Before = now
		record.Since, record.Next = record.Next, times.Next(record.Next)
	}
	if skipped.Before.Sub(first) > toleratedSkew {
		record.remember(skipped)
	}
	record.forgetPast(now)
	return due
}

// corrects reports whether to replace the stored Next with this instance's own. During a deploy the instances
// disagree. The one that has just started wins, then an earlier time, and a time that no instance has claimed
// loses, once for each value of Since because the clocks may disagree too. Nothing records that the instance
// with the earlier time has stopped, so the others replace that time once per TTL. If the instance is still
// running, it stores its time again.
func (r *scheduleRun) corrects(stored scheduleRecord, next, now time.Time) bool {
	switch {
	case next.Equal(stored.Next):
		return false
	case !r.announced, stored.Next.IsZero(), reached(next, stored.Next), reached(r.recheck, now):
		return true
	}
	return reached(stored.Next, now.Add(-onTime)) && !r.raised.Equal(stored.Since)
}

// correct stores a record that starts no firing.
func (r *scheduleRun) correct(ctx context.Context, state *tree.Tree, stored, record scheduleRecord) error {
	if _, err := r.node.Apply(ctx, r.replace(state, record), cluster.Consume(r.recipe)); err != nil {
		return err
	}
	if r.announced && reached(stored.Next, time.Now()) && !reached(record.Next, stored.Next) {
		r.raised = stored.Since
	}
	r.announced, r.recheck = true, time.Time{}
	return nil
}

// start runs the next attempt of the manual or the scheduled firing, or records that it has no attempts left.
func (r *scheduleRun) start(ctx context.Context, state *tree.Tree, record scheduleRecord, manual bool, now time.Time) error {
	open := record.open(manual)
	if !open.Time.IsZero() && open.Used >= r.cfg.Attempts {
		failure := fmt.Errorf("%w (limit: %d)", ErrFiringCrashed, r.cfg.Attempts)
		return r.writeAndReport(ctx, r.replace(state, record.finished(manual, failure, r.cfg.When)), open.Time.UTC(), failure)
	}
	var more []cluster.Op
	if manual && open.Time.IsZero() {
		*open, more = openFiring{Time: now}, []cluster.Op{cluster.Remove(r.requested)}
	}
	open.Started, open.Used = max(open.Started, 0)+1, max(open.Used, 0)+1
	if !manual {
		open.Time, record.Attempts = record.Next, open.Started
	}
	store := r.replace(state, record)
	if !manual {
		store = store.If(cluster.Missing(r.paused))
	}
	entry, err := r.claim(ctx, append(more, store))
	if err != nil {
		return err
	}
	entry.startRefresh()
	Firing{&firing{schedule: r.Schedule, lease: entry, record: record, manual: manual}}.run(ctx, r.fire)
	return nil
}

// claim acquires the lease of a firing together with ops. Only the holder can return an unused attempt,
// so claim waits for the outcome of its write, and briefly even after ctx is done.
func (r *scheduleRun) claim(ctx context.Context, ops []cluster.Op) (*lease, error) {
	claiming, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		ctxutil.Sleep(claiming, leaveTimeout)
		cancel()
	})()
	ops = slices.Concat(leased(r.running, map[string]any{"owner": rand.Text()}, r.cfg.TTL), ops, []cluster.Op{cluster.Consume(r.recipe)})
	return acquireLeaseWith(claiming, r.node, r.recipe, r.running, r.cfg.TTL, func(ctx context.Context) (cluster.Result, error) {
		result, err := r.node.Apply(ctx, ops...)
		if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
			if resolved, failure := r.node.Outcome(ctx, unknown.ID); failure == nil {
				return resolved, nil
			}
		}
		return result, err
	})
}

// replace returns the operation that stores record, if the status is still as in state and no firing is running.
func (r *scheduleRun) replace(state *tree.Tree, record scheduleRecord) cluster.Op {
	return r.put(record).If(unchanged(state, r.status), cluster.Missing(r.running))
}

// writeAndReport applies op, which only one instance can do, and then passes failure to Failed.
func (r *scheduleRun) writeAndReport(ctx context.Context, op cluster.Op, at time.Time, failure error) error {
	_, err := r.node.Apply(ctx, op, cluster.Consume(r.recipe))
	if err == nil {
		r.cfg.Failed(at, failure)
	}
	return err
}

// reportClock reports a record that was written by a clock ahead of this one, because the schedule waits for that time.
func (r *scheduleRun) reportClock(record scheduleRecord, now time.Time) {
	at, state := record.Since, "done"
	if record.Attempts > 0 {
		at, state = record.Next, "started"
	}
	if ahead := at.Sub(now); ahead > toleratedSkew {
		r.report(at, fmt.Errorf("%w: nothing fires here for %v, because the status records %v as %s; "+
			"if a clock was wrong, correct it and remove the item status", cluster.ErrWrongKind, ahead.Round(time.Second), at, state))
	}
}

// report passes a problem that every step may meet to Failed: at most once a minute, and once an hour
// while it concerns the same time.
func (r *scheduleRun) report(at time.Time, problem error) {
	interval := time.Minute
	if at.Equal(r.reportedFor) {
		interval = time.Hour
	}
	if time.Since(r.reportedAt) >= interval {
		r.reportedAt, r.reportedFor = time.Now(), at
		r.cfg.Failed(at.UTC(), problem)
	}
}
