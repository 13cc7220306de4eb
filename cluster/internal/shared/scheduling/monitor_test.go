package scheduling

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// monitored runs a test in virtual time beside a monitor. Each measurement waits for as long as queue says.
func monitored(t *testing.T, test func(t *testing.T, m *Monitor, queue *atomic.Int64)) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		var queue, updated atomic.Int64
		var running sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		running.Go(func() {
			m.Run(ctx, Hooks{
				Updated: func(extension time.Duration) { updated.Store(int64(extension)) },
				Stall:   func() { time.Sleep(time.Duration(queue.Load())) },
			})
		})
		time.Sleep(2*interval + time.Millisecond)
		test(t, &m, &queue)
		synctest.Wait()
		if got := time.Duration(updated.Load()); got != m.Extension() {
			t.Errorf("the last update was %v, but the extension is %v", got, m.Extension())
		}
		cancel()
		running.Wait()
		if m.Extension() != 0 || updated.Load() != 0 {
			t.Errorf("a stopped monitor has the extension %v", m.Extension())
		}
	})
}

func TestTimeoutsGrowOnlyWithALongQueue(t *testing.T) {
	for queue, want := range map[time.Duration]time.Duration{
		0:                            time.Second,
		longQueue - time.Millisecond: time.Second,
		longQueue:                    time.Second + passes*longQueue,
		time.Second:                  9 * time.Second,
		time.Minute:                  time.Second + maxExtension,
	} {
		monitored(t, func(t *testing.T, m *Monitor, wait *atomic.Int64) {
			wait.Store(int64(queue))
			time.Sleep(5 * (queue + interval))
			if got := m.Stretch(time.Second); got != want || m.Delay() != queue {
				t.Errorf("with a queue of %v, 1 s becomes %v, want %v; the delay is %v", queue, got, want, m.Delay())
			}
		})
	}
}

func TestSuddenOverloadIsKnownBeforeAMeasurementEnds(t *testing.T) {
	monitored(t, func(t *testing.T, m *Monitor, queue *atomic.Int64) {
		queue.Store(int64(3 * time.Second))
		time.Sleep(interval + 4*alarmGap)
		if m.Extension() == 0 {
			t.Error("the timeouts have not grown")
		}
		for began := time.Now(); time.Since(began) < 2*time.Second; time.Sleep(alarmGap) {
			if m.Extension() < time.Since(began) {
				t.Fatalf("after %v, the extension is only %v", time.Since(began), m.Extension())
			}
		}
	})
}

func TestTimeoutsShrinkSoonAfterTheOverload(t *testing.T) {
	for wait, memory := range map[time.Duration]time.Duration{
		100 * time.Millisecond: time.Second,
		500 * time.Millisecond: 2 * time.Second,
		time.Minute:            4 * time.Second,
	} {
		monitored(t, func(t *testing.T, m *Monitor, queue *atomic.Int64) {
			queue.Store(int64(wait))
			time.Sleep(interval) // one measurement has begun
			queue.Store(0)
			time.Sleep(wait + memory - 2*interval)
			if m.Extension() == 0 {
				t.Errorf("a wait of %v counts for less than %v", wait, memory)
			}
			time.Sleep(2 * interval)
			if m.Extension() != 0 {
				t.Errorf("a wait of %v counts for more than %v", wait, memory)
			}
		})
	}
}

func TestPollerKnowsWhetherTheQueueIsStillLong(t *testing.T) {
	monitored(t, func(t *testing.T, m *Monitor, queue *atomic.Int64) {
		expect := func(when string, want bool) {
			t.Helper()
			active, queued := m.poller.active.Load(), m.poller.queued.Load()
			if !active || queued != want {
				t.Errorf("%s: active is %v and queued is %v, want true and %v", when, active, queued, want)
			}
		}
		const burst = 2*interval + interval/2
		queue.Store(int64(burst))
		time.Sleep(interval + 4*alarmGap)
		expect("during the first long wait", true)
		queue.Store(0)
		time.Sleep(burst - 4*alarmGap)
		expect("after that wait", true)
		time.Sleep(interval)
		expect("after a short wait", false)
		queue.Store(int64(shortQueue))
		time.Sleep(interval)
		expect("after a moderate wait", true)
	})
}

// In a process that resumes, all timers fire at once, and late.
func TestPauseOfTheProcessIsNoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var longest time.Duration
		q := newQueueMeter(func(wait, _ time.Duration) { longest = max(longest, wait) })
		defer q.stop()
		q.expect(interval)
		for _, timer := range q.alarms {
			timer.Stop()
		}
		time.Sleep(time.Minute)
		for i := range alarms {
			q.alarm(i)
		}
		q.enter()
		q.leave()
		if longest != 0 {
			t.Errorf("the pause counts as a wait of %v", longest)
		}
	})
}

func TestNilMonitorStretchesNothing(t *testing.T) {
	var m *Monitor
	m.Yield()
	if m.Stretch(time.Second) != time.Second || m.Delay() != 0 {
		t.Errorf("1 s becomes %v, and the delay is %v", m.Stretch(time.Second), m.Delay())
	}
}
