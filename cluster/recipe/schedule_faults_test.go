package recipe_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
)

// faultyTimetable is the timetable fine, except that fault answers for arguments from one time to another.
type faultyTimetable struct {
	from, to time.Time
	fault    func(time.Time) time.Time
}

func (f faultyTimetable) Next(t time.Time) time.Time {
	if t.Before(f.from) || t.After(f.to) {
		return fine.Next(t)
	}
	return f.fault(t)
}

// failedWith returns a function for Failed that counts its calls, and requires the given error.
func failedWith(t *testing.T, want error, calls *atomic.Int64) func(time.Time, error) {
	return func(_ time.Time, err error) {
		if calls.Add(1); !errors.Is(err, want) {
			t.Errorf("Failed got %v, want %v", err, want)
		}
	}
}

func TestFaultyTimetableIsReportedAndLaterTimesFire(t *testing.T) {
	same := func(t time.Time) time.Time { return t }
	earlier := func(t time.Time) time.Time { return t.Add(-time.Hour) }
	panics := func(time.Time) time.Time { panic("boom") }
	all := []string{"00:10", "00:20", "00:30", "00:40", "00:50"}
	for name, test := range map[string]struct {
		from, to int
		fault    func(time.Time) time.Time
		want     []string
	}{
		"the same time":         {20, 20, same, all},
		"a panic":               {20, 20, panics, all},
		"earlier, for a period": {20, 39, earlier, []string{"00:10", "00:20", "00:40", "00:50"}},
		"at NewSchedule":        {0, 8, same, all},
		"panic at NewSchedule":  {0, 8, panics, all},
		"for ever":              {20, 1 << 30, panics, all[:2]},
	} {
		for restarts, instances := range [][]deployment{{{from: 0, to: 52}}, {{from: 0, to: 22}, {from: 23, to: 24}, {from: 42, to: 52}}} {
			t.Run(name, func(t *testing.T) {
				onBoth(t, 1, func(t *testing.T, c *testCluster) {
					when := faultyTimetable{secondOfTest(test.from), secondOfTest(test.to), test.fault}
					if name == "for ever" {
						when.to = when.to.AddDate(1000, 0, 0)
					}
					for i := range instances {
						instances[i].when = when
					}
					var r recorder
					var reports atomic.Int64
					cfg := recipe.ScheduleConfig{Missed: recipe.RunAll, Failed: failedWith(t, cluster.ErrInvalid, &reports)}
					writes := runDeployments(t, c, cfg, r.fired, instances)
					if r.want(t, test.want...); reports.Load() == 0 || reports.Load() > int64(len(instances)) || writes > int64(1+2*len(test.want)) {
						t.Errorf("%d reports and %d writes (restarts: %t)", reports.Load(), writes, restarts > 0)
					}
				})
			})
		}
	}
}

type timetableFunc func(time.Time) time.Time

func (f timetableFunc) Next(t time.Time) time.Time { return f(t) }

func TestFaultAtEveryTimeIsReportedOnceAMinute(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var fired, reports atomic.Int64
		inclusive := timetableFunc(func(t time.Time) time.Time { return fine.Next(t.Add(-1)) })
		cfg := recipe.ScheduleConfig{When: inclusive, Failed: failedWith(t, cluster.ErrInvalid, &reports)}
		runSchedule(t, c.Node("a"), cfg, func(context.Context, recipe.Firing) error { fired.Add(1); return nil })
		if until(c, 95*time.Second); fired.Load() != 9 || reports.Load() != 2 {
			t.Errorf("%d firings and %d reports, want 9 and 2", fired.Load(), reports.Load())
		}
	})
}

func TestCrashingFiringIsRecordedAsFailed(t *testing.T) {
	for _, manual := range []bool{false, true} {
		onBoth(t, 1, func(t *testing.T, c *testCluster) {
			var r recorder
			var reports atomic.Int64
			cfg := recipe.ScheduleConfig{When: timesAt{5, 50}, Attempts: 2, Failed: failedWith(t, recipe.ErrFiringCrashed, &reports)}
			if manual {
				cfg.When = timesAt{50}
				must(0, scheduleOn(t, c.Node("a"), cfg).RunNow(t.Context()))(t)
			}
			for range 2 {
				stop := runSchedule(t, c.Node("a"), cfg, func(ctx context.Context, f recipe.Firing) error {
					r.note("attempt %d", f.Attempt())
					<-ctx.Done()
					return ctx.Err()
				})
				c.Advance(ttl + ttl/2)
				c.Kill("a")
				_ = stop()
				c.Restart("a")
			}
			runSchedule(t, c.Node("a"), cfg, r.fired)
			until(c, 49*time.Second)
			status := must(recipe.ScheduleStatusIn(c.Node("a").Tree(), jobPath))(t)
			if !strings.Contains(status.Last.Error, "crashed") || status.Last.Manual != manual || status.Requested || reports.Load() != 1 {
				t.Errorf("%d reports, and the status is %+v", reports.Load(), status)
			}
			until(c, 52*time.Second)
			r.want(t, "attempt 1", "attempt 2", "00:50")
		})
	}
}

func TestFiringThatEndsItsGoroutineUsesItsAttempts(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var started, reports atomic.Int64
		job := scheduleOn(t, c.Node("a"), recipe.ScheduleConfig{When: timesAt{5}, Failed: failedWith(t, recipe.ErrFiringCrashed, &reports)})
		for range 2 * recipe.DefaultScheduleAttempts {
			go job.Run(t.Context(), func(context.Context, recipe.Firing) error { started.Add(1); runtime.Goexit(); return nil })
		}
		if until(c, 7*time.Second); started.Load() != recipe.DefaultScheduleAttempts || reports.Load() != 1 {
			t.Errorf("%d attempts and %d reports", started.Load(), reports.Load())
		}
	})
}

// stoppedInFlight calls stop while its write is in flight, which is applied all the same.
type stoppedInFlight struct {
	recipe.Node
	stop context.CancelFunc
}

func (n stoppedInFlight) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.Node.Apply(ctx, ops...)
	n.stop()
	if time.Sleep(time.Millisecond); ctx.Err() != nil {
		return cluster.Result{}, cluster.ErrOutcomeUnknown
	}
	return result, err
}

func TestGracefulStopUsesNoAttemptOfAFiring(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		cfg := recipe.ScheduleConfig{When: timesAt{5}, Attempts: 1}
		for range 2 {
			stop := runSchedule(t, c.Node("a"), cfg, func(ctx context.Context, f recipe.Firing) error {
				r.note("attempt %d", f.Attempt())
				<-ctx.Done()
				return ctx.Err()
			})
			c.Advance(6 * time.Second)
			_ = stop()
		}
		ctx, cancel := context.WithCancel(t.Context())
		_ = scheduleOn(t, stoppedInFlight{c.Node("a"), cancel}, cfg).Run(ctx, r.fired)
		r.want(t, "attempt 1", "attempt 2")
		runSchedule(t, c.Node("a"), cfg, r.fired)
		c.Advance(time.Second)
		r.want(t, "00:05")
	})
}

func TestDamagedItemDoesNotStopASchedule(t *testing.T) {
	type object = map[string]any
	past := object{"time": secondOfTest(10), "started": 9, "used": 9}
	for name, test := range map[string]struct {
		key     string
		value   any
		reports int64
	}{
		"a number":                {"status", 1, 1},
		"an array":                {"status", []int{1}, 1},
		"another object":          {"status", object{"code": 1}, 1},
		"bad since":               {"status", object{"since": "yesterday"}, 1},
		"bad next":                {"status", object{"next": true}, 1},
		"bad attempts":            {"status", object{"attempts": "x"}, 1},
		"bad result":              {"status", object{"last": 1}, 1},
		"foreign lease":           {"running", true, 1},
		"negative attempts":       {"status", object{"attempts": -3}, 0},
		"attempts from a revert":  {"status", object{"attempts": 1}, 0},
		"crashes from a revert":   {"status", object{"attempts": 9, "scheduled": past}, 0},
		"attempts of a far time":  {"status", object{"attempts": 1, "next": secondOfTest(1 << 30)}, 0},
		"attempts of a past time": {"status", object{"attempts": 1, "next": secondOfTest(10)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				var r recorder
				var reports atomic.Int64
				for range 2 {
					cfg := recipe.ScheduleConfig{When: fine, Failed: failedWith(t, cluster.ErrWrongKind, &reports)}
					runSchedule(t, c.Node("a"), cfg, func(ctx context.Context, f recipe.Firing) error {
						r.note("attempt %d", f.Attempt())
						return r.fired(ctx, f)
					})
				}
				until(c, 12*time.Second)
				write := cluster.Put
				if fields, ok := test.value.(object); ok && fields["code"] == nil {
					write = cluster.Set
				}
				must(c.Node("a").Apply(t.Context(), write(jobPath.Child(test.key), test.value)))(t)
				until(c, 22*time.Second)
				if r.want(t, "attempt 1", "00:10", "attempt 1", "00:20"); reports.Load() != test.reports {
					t.Errorf("%d reports, want %d", reports.Load(), test.reports)
				}
			})
		})
	}
}

// An instance whose clock is ahead has started a firing and crashed.
func TestInterruptedFiringWaitsForTheLocalClock(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		must(c.Node("a").Put(t.Context(), jobPath.Child("status"), map[string]any{
			"since": secondOfTest(0), "next": secondOfTest(10), "attempts": 1,
			"scheduled": map[string]any{"time": secondOfTest(10), "started": 1, "used": 1},
		}))(t)
		runSchedule(t, c.Node("a"), recipe.ScheduleConfig{}, func(ctx context.Context, f recipe.Firing) error {
			r.note("attempt %d", f.Attempt())
			return r.fired(ctx, f)
		})
		until(c, 12*time.Second)
		r.want(t, "attempt 2", "00:10")
	})
}

func TestStatusFromTheFutureIsReported(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		var reports atomic.Int64
		must(c.Node("a").Put(t.Context(), jobPath.Child("status"), recipe.ScheduleStatus{Since: time.Now().AddDate(1, 0, 0)}))(t)
		runSchedule(t, c.Node("a"), recipe.ScheduleConfig{When: fine, Failed: failedWith(t, cluster.ErrWrongKind, &reports)}, r.fired)
		until(c, 72*time.Second)
		must(c.Node("a").Remove(t.Context(), jobPath.Child("status")))(t)
		until(c, 82*time.Second)
		if r.want(t, "01:20"); reports.Load() != 1 {
			t.Errorf("%d reports, want 1", reports.Load())
		}
	})
}

func TestWaitAfterAClockCorrectionIsReported(t *testing.T) {
	for ahead, want := range map[time.Duration]int64{30 * time.Second: 0, 2 * time.Minute: 1, 50 * time.Minute: 1} {
		for _, interrupted := range []bool{false, true} {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				var r recorder
				var reports atomic.Int64
				at := time.Now().Add(ahead)
				status := map[string]any{"since": at}
				if interrupted {
					status = map[string]any{"since": time.Now(), "next": at, "attempts": 1, "scheduled": map[string]any{"time": at, "started": 1, "used": 1}}
				}
				must(c.Node("a").Put(t.Context(), jobPath.Child("status"), status))(t)
				runSchedule(t, c.Node("a"), recipe.ScheduleConfig{When: fine, Failed: failedWith(t, cluster.ErrWrongKind, &reports)}, r.fired)
				if c.Advance(70 * time.Second); reports.Load() != want {
					t.Errorf("%v ahead, interrupted %v: %d reports, want %d", ahead, interrupted, reports.Load(), want)
				}
			})
		}
	}
}

// A CronJob of Kubernetes stopped for good once it had missed 100 times.
func TestScheduleSurvivesYearsOfMissedTimes(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		until(c, 12*time.Second)
		since := secondOfTest(0).AddDate(-20, 0, 0)
		must(c.Node("a").Put(t.Context(), jobPath.Child("status"), recipe.ScheduleStatus{Since: since, Next: fine.Next(since)}))(t)
		runSchedule(t, c.Node("a"), recipe.ScheduleConfig{When: fine}, r.fired)
		until(c, 22*time.Second)
		r.want(t, "00:10", "00:20")
	})
}
