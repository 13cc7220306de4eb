package recipe

import (
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// A schedule has these children below its path:
//
//	status     a scheduleRecord
//	running    the lease of the firing in progress
//	paused     when Pause was called, in Unix milliseconds
//	requested  when RunNow was called, in Unix milliseconds, until an instance claims that firing
//
// The last two are outside the status because every firing replaces the status as a whole.

// scheduleLayout omits the two integers, which never exist without a status.
var scheduleLayout = layout{"status": withKey("since"), "running": withKey("owner")}

// ScheduleStatus is the state of a [Schedule].
type ScheduleStatus struct {
	// Since is the time up to which the schedule is done: the last time that was run or skipped,
	// or when its timetable began to apply.
	Since time.Time `json:"since"`
	// Next is the next time, or that of the unfinished firing. It is zero if there are no more.
	// After a deploy, it follows the new timetable within one TTL of the last old instance's stop.
	Next time.Time `json:"next,omitzero"`
	// Attempts is how often the firing at Next has been started.
	Attempts int `json:"attempts,omitzero"`
	// Last is the result of the last finished firing. It is zero if there was none.
	Last FiringResult `json:"last,omitzero"`
	// Running reports that an instance holds the lease of a firing.
	Running bool `json:"running,omitzero"`
	// Paused reports that [Schedule.Pause] is in effect.
	Paused bool `json:"paused,omitzero"`
	// Requested reports that a firing from [Schedule.RunNow] has not finished yet.
	Requested bool `json:"requested,omitzero"`
}

// FiringResult is the result of a finished [Firing].
type FiringResult struct {
	// Time is that of [Firing.Time], and Finished is when the firing ended.
	Time     time.Time `json:"time"`
	Finished time.Time `json:"finished"`
	// Error is the first 1,024 bytes of the function's error, or empty after a success.
	Error string `json:"error,omitzero"`
	// Manual reports that [Schedule.RunNow] requested the firing.
	Manual bool `json:"manual,omitzero"`
}

// scheduleRecord is the stored status. A record that an early release has stored has only the first four fields.
// Its firing at Next has started if Attempts is not zero.
type scheduleRecord struct {
	Since    time.Time    `json:"since"`
	Next     time.Time    `json:"next,omitzero"`
	Attempts int          `json:"attempts,omitzero"`
	Last     FiringResult `json:"last,omitzero"`
	// Ended tells a timetable without further times from a record in which Next is only missing.
	Ended bool `json:"ended,omitzero"`
	// Scheduled is the unfinished firing at Next, and Manual is the unfinished one from RunNow.
	Scheduled openFiring `json:"scheduled,omitzero"`
	Manual    openFiring `json:"manual,omitzero"`
	// Until, unless it is zero, ends the period in which times fire. Unfired has the other periods whose times have
	// not fired, in order; see schedule_skipped.go.
	Until   time.Time `json:"until,omitzero"`
	Unfired []period  `json:"unfired,omitempty"`
}

// openFiring counts the attempts of a firing that has started and has no result yet.
type openFiring struct {
	Time    time.Time `json:"time"`
	Started int       `json:"started"`
	// Used counts against ScheduleConfig.Attempts. A crash cannot write, so each claim adds one, and
	// a graceful stop takes it back.
	Used int `json:"used"`
}

// open returns the manual or the scheduled firing.
func (r *scheduleRecord) open(manual bool) *openFiring {
	if manual {
		return &r.Manual
	}
	return &r.Scheduled
}

// reconcile returns r with Attempts and Scheduled in agreement. It drops attempts that do not belong to
// Next: a revert works field by field, and can merge those of a past firing into a later record.
func (r scheduleRecord) reconcile(now time.Time) scheduleRecord {
	if r.Scheduled.Time.IsZero() && reached(r.Next, now) { // an earlier release has started the firing
		r.Scheduled = openFiring{Time: r.Next, Started: r.Attempts}
	}
	if r.Attempts <= 0 || !r.Next.After(r.Since) || !r.Scheduled.Time.Equal(r.Next) {
		r.Attempts, r.Scheduled = 0, openFiring{}
	}
	return r
}

// finished returns r after the manual or the scheduled firing has ended with the given failure, or nil.
func (r scheduleRecord) finished(manual bool, failure error, when Timetable) scheduleRecord {
	at := r.open(manual).Time.UTC()
	r.Last = FiringResult{Time: at, Finished: time.Now(), Error: reasonOf(failure), Manual: manual}
	*r.open(manual) = openFiring{}
	if !manual {
		times := guardedTimetable{when: when} // the next step meets the same fault, and reports it
		r.Since, r.Next, r.Attempts = at, times.Next(at), 0
	}
	return r
}

// put returns the operation that stores r.
func (s *Schedule) put(r scheduleRecord) cluster.Op {
	r.Ended = r.Next.IsZero()
	return cluster.Put(s.status, r)
}

// readScheduleRecord decodes the status of a schedule's item. With an error, it returns the fields that are intact.
func readScheduleRecord(schedule tree.Item) (r scheduleRecord, err error) {
	if item, ok := schedule.Child("status"); ok {
		if err = decode(item.Value(), &r); err == nil && item.Len() > 0 && r.Since.IsZero() {
			err = fmt.Errorf("%w: the status has no field since", cluster.ErrWrongKind)
		}
	} else if schedule.IsLeaf() {
		err = fmt.Errorf("%w: expected an object, got %v", cluster.ErrWrongKind, schedule.Kind())
	}
	return r, err
}

// Status is [ScheduleStatusIn] for the node's local tree.
func (s *Schedule) Status() (ScheduleStatus, error) { return ScheduleStatusIn(s.node.Tree(), s.path) }

// ScheduleStatusIn returns the state of the schedule at path in t, without blocking. Its times are zero before
// the first [Schedule.Run]. The error is [cluster.ErrWrongKind] if the path holds other data or a damaged status.
func ScheduleStatusIn(t *tree.Tree, path tree.Path) (ScheduleStatus, error) {
	item, exists := t.Get(path)
	if !exists {
		return ScheduleStatus{}, nil
	}
	r, err := readScheduleRecord(item)
	return ScheduleStatus{
		Since: r.Since, Next: r.Next, Attempts: r.Attempts, Last: r.Last, Running: withField("running")(item),
		Paused: withField("paused")(item), Requested: withField("requested")(item) || !r.Manual.Time.IsZero(),
	}, wrap("status", path, err)
}
