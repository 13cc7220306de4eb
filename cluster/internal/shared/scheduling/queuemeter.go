package scheduling

import (
	"sync"
	"time"
)

const (
	// alarms is the number of timers that watch a measurement. The goroutine of any one timer can be held up too.
	alarms = 4
	// alarmGap separates the alarms. It is longer than Go's time slice, so that they do not displace each other.
	alarmGap = 30 * time.Millisecond
	// A wait counts for memoryFactor times its length, but for at least recent and at most kept measurements.
	// Under frequent garbage collections, several short waits can lie between two long ones.
	memoryFactor, kept = 4, 16
)

// queueMeter times the waits of a measuring goroutine in the run queue.
//
// A wait begins when the process first runs after the measurement was due, so a paused process has no wait. Alarms
// report a wait while it lasts, because a sudden overload must be known before Raft's timeouts expire.
type queueMeter struct {
	// mu guards the fields, and is held during report.
	mu     sync.Mutex
	report func(longest, current time.Duration)
	// alarms watch the next or current measurement. spare has the stopped timers of the previous one.
	alarms, spare [alarms]*time.Timer
	// due is when the next or current measurement is due, and zero between two. began is when its wait began, or zero.
	due, began time.Time
	// waits has the latest complete waits, newest first.
	waits [kept]time.Duration
}

// newQueueMeter returns a meter that reports the longest recent wait, and the length so far of one that has
// not ended. The caller must stop it.
func newQueueMeter(report func(longest, current time.Duration)) *queueMeter {
	q := &queueMeter{report: report}
	stopped := func(i int) *time.Timer {
		timer := time.AfterFunc(time.Hour, func() { q.alarm(i) })
		timer.Stop()
		return timer
	}
	for i := range alarms {
		q.alarms[i], q.spare[i] = stopped(i), stopped(i)
	}
	return q
}

// expect announces a measurement that is due after the given time.
func (q *queueMeter) expect(after time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due, q.began = time.Now().Add(after), time.Time{}
	// Go wakes an idle process at a timer's old deadline even after Reset has postponed it. It discards stopped timers
	// without waking, if they are over a quarter of the processor's timers. So two sets take turns. Both are allocated
	// in advance, because an allocation here could wait for the garbage collector while no alarm is set.
	q.stopAlarms()
	q.alarms, q.spare = q.spare, q.alarms
	for i, timer := range q.alarms {
		timer.Reset(after + time.Duration(i+1)*alarmGap)
	}
}

// enter begins the wait, unless an alarm has done so.
func (q *queueMeter) enter() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.began.IsZero() {
		q.began = time.Now()
	}
}

// leave ends the wait, and reports.
func (q *queueMeter) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	copy(q.waits[1:], q.waits[:])
	q.waits[0], q.due = time.Since(q.began), time.Time{}
	q.report(q.longest(), 0)
}

// longest returns the longest complete wait that still counts. q.mu must be held.
func (q *queueMeter) longest() (longest time.Duration) {
	for age, wait := range q.waits {
		if age < recent || time.Duration(age)*interval < memoryFactor*wait {
			longest = max(longest, wait)
		}
	}
	return longest
}

// alarm reports the longest wait including the current one, and sets timer i again.
func (q *queueMeter) alarm(i int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.due.IsZero() || time.Until(q.due) > 0 {
		return // the measurement that set this alarm has ended
	}
	q.alarms[i].Reset(alarms * alarmGap)
	if q.began.IsZero() {
		q.began = time.Now()
	}
	current := time.Since(q.began)
	q.report(max(current, q.longest()), current)
}

// stop reports that there is no wait. Nothing is reported afterwards.
func (q *queueMeter) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due = time.Time{}
	q.stopAlarms()
	q.report(0, 0)
}

// stopAlarms stops the timers of the latest measurement. q.mu must be held.
func (q *queueMeter) stopAlarms() {
	for _, timer := range q.alarms {
		timer.Stop()
	}
}
