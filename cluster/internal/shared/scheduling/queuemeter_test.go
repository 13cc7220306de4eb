package scheduling

import (
	"testing"
	"time"
)

func TestAlarmsAreSetWithoutAllocating(t *testing.T) {
	q := newQueueMeter(func(_, _ time.Duration) {})
	defer q.stop()
	allocations := testing.AllocsPerRun(100, func() { q.expect(time.Hour) })
	if allocations != 0 {
		t.Errorf("setting the alarms takes %v allocations, want none", allocations)
	}
}

func TestTwoInitialSetsOfAlarmsTakeTurns(t *testing.T) {
	q := newQueueMeter(func(_, _ time.Duration) {})
	defer q.stop()
	next, other := q.spare, q.alarms
	for i := range 3 {
		q.expect(time.Hour)
		if q.alarms != next || q.spare != other {
			t.Fatalf("measurement %d does not use the spare set of timers", i)
		}
		next, other = other, next
	}
}

func TestOnlyTheLatestMeasurementHasAlarms(t *testing.T) {
	q := newQueueMeter(func(_, _ time.Duration) {})
	defer q.stop()
	for range 3 {
		q.expect(time.Hour)
	}
	for i := range alarms {
		current, previous := q.alarms[i].Stop(), q.spare[i].Stop()
		if !current || previous {
			t.Errorf("alarm %d is set for the latest measurement: %v, and for the previous one: %v; want true and false", i, current, previous)
		}
	}
}
