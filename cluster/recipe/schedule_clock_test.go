package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// jumpingClock runs a schedule that fires every 10 s under a clock that can be set. Virtual time cannot go back, so
// each period has its own cluster, which begins with the status that the last one has stored.
type jumpingClock struct {
	t      *testing.T
	missed recipe.Missed
	status tree.Value
	// interrupt makes the function block until the period ends.
	interrupt bool
	// failure is the last error that Failed has got.
	failure error
}

// runAt runs the schedule from 6 s to 35 s after start, and returns the times of the finished firings. All times count
// from the beginning of virtual time.
func (j *jumpingClock) runAt(start time.Duration) (fired []time.Duration) {
	zero := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	onMembers(j.t, 1, func(t *testing.T, c *testCluster) {
		c.Kill("a")
		c.Advance(start)
		c.Restart("a")
		node := c.Node("a")
		c.Advance(time.Until(zero.Add(start + 6*time.Second)))
		if j.status.Kind() == tree.Object {
			must(node.Put(t.Context(), jobPath.Child("status"), j.status))(t)
		}
		cfg := recipe.ScheduleConfig{When: fine, Missed: j.missed, Failed: func(_ time.Time, err error) { j.failure = err }}
		stop := runSchedule(t, node, cfg, func(ctx context.Context, f recipe.Firing) error {
			if j.interrupt {
				<-ctx.Done()
				return ctx.Err()
			}
			if f.Attempt() == 1 && time.Now().Before(f.Time()) {
				t.Errorf("%v has fired at %v", f.Time(), time.Now())
			}
			fired = append(fired, f.Time().Sub(zero))
			return nil
		})
		c.Advance(time.Until(zero.Add(start + 35*time.Second)))
		_ = stop()
		status, _ := node.Tree().Get(jobPath.Child("status"))
		j.status = status.Value()
	})
	return fired
}

// expect checks that the period from start fires exactly the times at the given seconds after start. It
// ignores the one missed time that RunLatest fires at first.
func (j *jumpingClock) expect(start time.Duration, seconds ...int) {
	j.t.Helper()
	var got []int
	for _, at := range j.runAt(start) {
		if at > start {
			got = append(got, int((at-start)/time.Second))
		}
	}
	if !slices.Equal(got, seconds) {
		j.t.Errorf("from %v, the seconds %v have fired, want %v; the status is %v", start, got, seconds, j.status)
	}
}

func TestScheduleResumesAfterAClockThatWasAheadIsCorrected(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, missed := range map[string]recipe.Missed{"RunLatest": recipe.RunLatest, "RunNone": recipe.RunNone} {
		t.Run(name, func(t *testing.T) {
			j := &jumpingClock{t: t, missed: missed}
			j.expect(0, 10, 20, 30)
			j.expect(year, 10, 20, 30)
			j.expect(time.Minute, 10, 20, 30)
			j.expect(year+time.Minute, 10, 20, 30) // one instance still has the wrong clock
			j.expect(2*time.Minute, 10, 20, 30)
			j.expect(year-20*time.Second, map[recipe.Missed][]int{recipe.RunLatest: {10}, recipe.RunNone: {10, 20}}[missed]...)
			j.expect(year+80*time.Second, 20, 30)
		})
	}
}

func TestFiringThatBeganTooEarlyIsRepeatedBeforeTheScheduleResumes(t *testing.T) {
	j := &jumpingClock{t: t}
	j.expect(0, 10, 20, 30)
	j.interrupt = true
	j.expect(time.Hour)
	j.interrupt = false
	j.expect(time.Minute, 59*60, 10, 20, 30)
	j.expect(time.Hour-20*time.Second, 10, 30)
}

func TestSlightlySlowClockFiresNoSkippedTime(t *testing.T) {
	j := &jumpingClock{t: t}
	j.expect(0, 10, 20, 30)
	j.expect(time.Hour, 10, 20, 30)
	j.expect(time.Hour - 50*time.Second)
}

func TestNoTimeFiresTwiceWhateverTheClocksDo(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(2, 100)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			j := &jumpingClock{t: t, missed: []recipe.Missed{recipe.RunLatest, recipe.RunNone}[seed%2]}
			all := j.runAt(0)
			for range 20 {
				start := time.Duration(random.IntN(4))*time.Hour + time.Duration(random.IntN(40)-20)*10*time.Second
				for _, at := range j.runAt(max(start, 0)) {
					if slices.Contains(all, at) {
						t.Fatalf("%v has fired twice; the status is %v", at, j.status)
					}
					all = append(all, at)
				}
			}
		})
	}
}

// RunAll fires the times up to a clock that is ahead. They are done, so the schedule waits, and says so.
func TestRunAllFiresEachTimeOnceAcrossAJump(t *testing.T) {
	j := &jumpingClock{t: t, missed: recipe.RunAll}
	all := slices.Concat(j.runAt(0), j.runAt(5*time.Minute), j.runAt(time.Minute))
	if !errors.Is(j.failure, cluster.ErrWrongKind) || !strings.Contains(j.failure.Error(), "remove the item status") {
		t.Errorf("while the schedule waits, Failed got %v", j.failure)
	}
	all = append(all, j.runAt(6*time.Minute)...)
	var want []time.Duration
	for at := 10 * time.Second; at <= 390*time.Second; at += 10 * time.Second {
		want = append(want, at)
	}
	if !slices.Equal(all, want) {
		t.Errorf("%v have fired, want %v", all, want)
	}
}
