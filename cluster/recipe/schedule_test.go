package recipe_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var jobPath = tree.Path{"jobs", "report"}

type fireFunc = func(context.Context, recipe.Firing) error

// scheduleOn returns a schedule that fires each minute by default. Virtual time begins at midnight.
func scheduleOn(t *testing.T, node recipe.Node, cfg recipe.ScheduleConfig) *recipe.Schedule {
	if cfg.TTL = ttl; cfg.When == nil {
		cfg.When = recipe.Every(time.Minute)
	}
	return must(recipe.NewSchedule(node, jobPath, cfg))(t)
}

func runSchedule(t *testing.T, node recipe.Node, cfg recipe.ScheduleConfig, fire fireFunc) (stop func() error) {
	job := scheduleOn(t, node, cfg)
	return background(t, func(ctx context.Context) error { return job.Run(ctx, fire) })
}

func minuteOf(at time.Time) string { return at.UTC().Format("04:05") }

// fired is a function that records its times.
func (r *recorder) fired(_ context.Context, f recipe.Firing) error {
	if time.Now().Before(f.Time()) {
		r.note("early")
	}
	r.note("%s", minuteOf(f.Time()))
	return nil
}

// until advances to the given time after midnight.
func until(c *testCluster, d time.Duration) {
	c.Advance(time.Until(time.Now().Truncate(24 * time.Hour).Add(d)))
}

func TestEachTimeFiresOnce(t *testing.T) {
	tier.Long(t)
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		var r recorder
		var writes atomic.Int64
		for _, id := range names {
			runSchedule(t, countingNode{c.Node(id), &writes}, recipe.ScheduleConfig{}, r.fired)
		}
		until(c, 2*time.Minute+time.Second)
		r.want(t, "01:00", "02:00")
		before := writes.Load()
		c.Advance(58 * time.Second)
		status := must(scheduleOn(t, c.Node("b"), recipe.ScheduleConfig{}).Status())(t)
		if writes.Load() != before || minuteOf(status.Next) != "03:00" || minuteOf(status.Last.Time) != "02:00" || status.Attempts != 0 {
			t.Errorf("%d writes while idle, and the status is %+v", writes.Load()-before, status)
		}
	})
}

func TestInterruptedFiringRepeatsAndCommitsOnce(t *testing.T) {
	tier.Long(t)
	for _, fault := range []string{"crash", "partition", "partition before the commit", "shutdown"} {
		t.Run(fault, func(t *testing.T) {
			onBoth(t, 3, func(t *testing.T, c *testCluster) {
				var r recorder
				count, victim, heir := tree.Path{"count"}, c.Followers()[0], c.Leader()
				cfg := recipe.ScheduleConfig{Missed: recipe.RunNone}
				var first atomic.Pointer[recipe.Firing]
				stop := runSchedule(t, c.Node(victim), cfg, func(ctx context.Context, f recipe.Firing) error {
					if !first.CompareAndSwap(nil, &f) {
						return errors.New("a second firing")
					}
					if fault == "partition before the commit" {
						time.Sleep(2 * time.Second)
						return f.Commit(ctx, cluster.Add(count, 1))
					}
					<-ctx.Done()
					return ctx.Err()
				})
				until(c, time.Minute+time.Second)
				runSchedule(t, c.Node(heir), cfg, func(ctx context.Context, f recipe.Firing) error {
					r.note("%s %d %t", minuteOf(f.Time()), f.Attempt(), f.Token() > first.Load().Token())
					return f.Commit(ctx, cluster.Add(count, 1))
				})
				switch fault {
				case "crash":
					c.Kill(victim)
				case "shutdown":
					_ = stop()
				default:
					c.Partition(victim)
				}
				c.Advance(2 * ttl)
				c.Heal()
				c.Advance(2 * ttl)
				r.want(t, "01:00 2 true")
				if _, err := c.Node(heir).Set(t.Context(), count, 0, first.Load().Condition()); !errors.Is(err, recipe.ErrLost) {
					t.Errorf("a write of the first attempt: %v", err)
				}
				if item, _ := c.Converged().Get(count); item.Value().Int() != 1 {
					t.Errorf("the write was committed %v times", item.Value())
				}
			})
		})
	}
}

func TestMissedTimes(t *testing.T) {
	tier.Long(t)
	for missed, want := range map[recipe.Missed][]string{
		recipe.RunLatest: {"04:00", "05:00"},
		recipe.RunAll:    {"02:00", "03:00", "04:00", "05:00"},
		recipe.RunNone:   {"05:00"},
	} {
		for _, cause := range []string{"restart", "overlap", "restore"} {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				var r recorder
				cfg, resume := recipe.ScheduleConfig{Missed: missed}, make(chan struct{})
				stop := runSchedule(t, c.Node("a"), cfg, func(context.Context, recipe.Firing) error {
					if cause == "overlap" {
						<-resume
					}
					return nil
				})
				until(c, 90*time.Second)
				backup := must(c.Node("a").Backup(t.Context(), io.Discard))(t)
				if cause == "restart" {
					_ = stop()
					c.Restart("a")
				}
				if cause == "overlap" {
					runSchedule(t, c.Node("a"), cfg, r.fired)
				}
				until(c, 270*time.Second)
				time.AfterFunc(time.Second, func() { close(resume) })
				_ = stop()
				if cause == "restore" {
					must(c.Node("a").Restore(t.Context(), backup, nil))(t)
				}
				runSchedule(t, c.Node("a"), cfg, r.fired)
				until(c, 310*time.Second)
				r.want(t, want...)
			})
		}
	}
}

func TestFailedFiringIsRecordedAndNotRetried(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		cfg := recipe.ScheduleConfig{Failed: func(at time.Time, _ error) { r.note("%s", minuteOf(at)) }}
		runSchedule(t, c.Node("a"), cfg, func(ctx context.Context, f recipe.Firing) error {
			switch minuteOf(f.Time()) {
			case "01:00":
				return errors.New("\xffx" + strings.Repeat("é", 1<<20))
			case "02:00":
				panic("boom")
			case "03:00":
				return f.Commit(ctx, cluster.Remove(tree.Path{"none"}))
			}
			return nil
		})
		for i, want := range []string{"xéé", "panic: boom", "commit jobs.report: remove none", ""} {
			until(c, time.Duration(i+1)*time.Minute+time.Second)
			got := must(scheduleOn(t, c.Node("a"), cfg).Status())(t).Last.Error
			if !strings.HasPrefix(got, want) || len(got) > 1024 || want == "" && got != "" {
				t.Errorf("the result is %.80q, want %q", got, want)
			}
		}
		r.want(t, "01:00", "02:00", "03:00")
	})
}

// once is a timetable with one time.
type once time.Time

func (o once) Next(t time.Time) time.Time {
	if t.Before(time.Time(o)) {
		return time.Time(o)
	}
	return time.Time{}
}

func TestScheduleFollowsAChangedTimetable(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		var writes atomic.Int64
		node := countingNode{c.Node("a"), &writes}
		runSchedule(t, node, recipe.ScheduleConfig{When: recipe.Every(24 * time.Hour)}, r.fired)
		c.Advance(time.Second)
		runSchedule(t, node, recipe.ScheduleConfig{When: once(time.Now().Truncate(time.Hour).Add(time.Minute))}, r.fired)
		c.Advance(time.Second)
		if status := must(scheduleOn(t, node, recipe.ScheduleConfig{}).Status())(t); minuteOf(status.Next) != "01:00" {
			t.Errorf("the status is %+v", status)
		}
		c.Advance(3 * time.Minute)
		if r.want(t, "01:00"); writes.Load() > 6+2*int64(3*time.Minute/ttl) {
			t.Errorf("%d writes, want at most two for each start, for the firing and for each TTL", writes.Load())
		}
	})
}

func TestScheduleRepeatsNoTimeAfterTheClockWentBack(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		must(c.Node("a").Set(t.Context(), jobPath.Child("status"), recipe.ScheduleStatus{Since: time.Now().Add(2 * time.Minute)}))(t)
		runSchedule(t, c.Node("a"), recipe.ScheduleConfig{}, r.fired)
		until(c, 190*time.Second)
		r.want(t, "03:00")
	})
}

func TestScheduleRejectsInvalidUse(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node, minute := c.Node("a"), recipe.Every(time.Minute)
		for _, cfg := range []recipe.ScheduleConfig{{}, {When: recipe.Every(0)}, {When: recipe.Every(-1)}, {When: minute, Missed: 3}, {When: minute, TTL: 1}} {
			if _, err := recipe.NewSchedule(node, jobPath, cfg); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("%+v: %v", cfg, err)
			}
		}
		var r recorder
		for _, other := range []any{1, map[string]int{"status": 1}} {
			must(node.Put(t.Context(), jobPath, other))(t)
			if err := scheduleOn(t, node, recipe.ScheduleConfig{}).Run(within(t, time.Second), r.fired); !errors.Is(err, cluster.ErrWrongKind) {
				t.Errorf("at %v: %v", other, err)
			}
		}
	})
}

// zoned is a timetable whose times are in a time zone.
type zoned struct{ recipe.Timetable }

func (z zoned) Next(t time.Time) time.Time {
	return z.Timetable.Next(t).In(time.FixedZone("CET", 3600))
}

func TestFiringTimeHasTheSameTextInEveryAttempt(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		for range 2 {
			stop := runSchedule(t, c.Node("a"), recipe.ScheduleConfig{When: zoned{recipe.Every(time.Minute)}}, func(ctx context.Context, f recipe.Firing) error {
				r.note("%v", f.Time())
				<-ctx.Done()
				return ctx.Err()
			})
			c.Advance(time.Minute)
			_ = stop()
		}
		r.want(t, "2000-01-01 00:01:00 +0000 UTC", "2000-01-01 00:01:00 +0000 UTC")
	})
}
