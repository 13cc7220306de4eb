package recipe_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
)

// The tests of deploys use seconds for minutes, because idle virtual time costs heartbeats. "00:40" is second 40.
var (
	coarse = recipe.Every(time.Minute)
	fine   = recipe.Every(10 * time.Second)
)

// deployment is an instance that runs a timetable between two seconds.
type deployment struct {
	when     recipe.Timetable
	from, to int
}

// timesAt is a timetable of ascending seconds after the start of virtual time.
type timesAt []int

func secondOfTest(n int) time.Time { return time.Date(2000, 1, 1, 0, 0, n, 0, time.UTC) }

func (l timesAt) Next(t time.Time) time.Time {
	for _, n := range l {
		if secondOfTest(n).After(t) {
			return secondOfTest(n)
		}
	}
	return time.Time{}
}

// runDeployments runs the instances until the last has stopped, and returns their number of writes.
func runDeployments(t *testing.T, c *testCluster, cfg recipe.ScheduleConfig, fire fireFunc, instances []deployment) int64 {
	var writes atomic.Int64
	end := 0
	for _, d := range instances {
		cfg.When, end = d.when, max(end, d.to)
		job := scheduleOn(t, countingNode{c.Node("a"), &writes}, cfg)
		background(t, func(ctx context.Context) error {
			time.Sleep(time.Until(secondOfTest(d.from)))
			ctx, cancel := context.WithDeadline(ctx, secondOfTest(d.to))
			defer cancel()
			if err := job.Run(ctx, fire); ctx.Err() == nil {
				t.Errorf("Run returned %v", err)
			}
			return nil
		})
	}
	until(c, time.Duration(end+1)*time.Second)
	return writes.Load()
}

func TestDeployChangesTheTimetable(t *testing.T) {
	tier.Long(t)
	for name, test := range map[string]struct {
		instances []deployment
		want      []string
	}{
		"finer":                 {[]deployment{{coarse, 0, 34}, {fine, 35, 52}}, []string{"00:40", "00:50"}},
		"finer, side by side":   {[]deployment{{coarse, 0, 72}, {fine, 35, 72}, {fine, 37, 72}}, []string{"00:40", "00:50", "01:00", "01:10"}},
		"coarser":               {[]deployment{{fine, 21, 34}, {coarse, 35, 62}}, []string{"00:30", "01:00"}},
		"coarser, side by side": {[]deployment{{fine, 21, 42}, {coarse, 35, 62}}, []string{"00:30", "00:40", "01:00"}},
		"rollback":              {[]deployment{{fine, 1, 12}, {coarse, 13, 34}, {fine, 35, 42}}, []string{"00:10", "00:40"}},
		"canary, twice":         {[]deployment{{coarse, 0, 52}, {fine, 5, 12}, {fine, 35, 42}}, []string{"00:10", "00:40"}},
		"after the last time":   {[]deployment{{timesAt{5}, 0, 34}, {fine, 35, 42}}, []string{"00:05", "00:40"}},
		"after only past times": {[]deployment{{timesAt{-5}, 0, 34}, {fine, 35, 42}}, []string{"00:40"}},
		"across a shared time":  {[]deployment{{coarse, 0, 59}, {fine, 61, 72}}, []string{"01:00", "01:10"}},
		// Kubernetes runs a CronJob at once when its new schedule has a time between the last run and the edit.
		"moved into the past": {[]deployment{{timesAt{5, 45}, 0, 31}, {timesAt{29, 50}, 32, 52}}, []string{"00:05", "00:50"}},
		// Kubernetes has also run a CronJob once more at the time of its previous schedule.
		"moved back by a day": {[]deployment{{timesAt{5, 29}, 0, 15}, {timesAt{11, 35}, 16, 37}}, []string{"00:05", "00:35"}},
	} {
		for _, missed := range []recipe.Missed{recipe.RunLatest, recipe.RunAll, recipe.RunNone} {
			t.Run(fmt.Sprint(name, "/", missed), func(t *testing.T) {
				onBoth(t, 1, func(t *testing.T, c *testCluster) {
					var r recorder
					writes := runDeployments(t, c, recipe.ScheduleConfig{Missed: missed}, r.fired, test.instances)
					// For each time, every instance may try a claim and a correction.
					if r.want(t, test.want...); writes > int64(2*len(test.instances)*(len(test.want)+1)) {
						t.Errorf("%d writes", writes)
					}
				})
			})
		}
	}
}

func TestRestartAfterADeployCatchesUp(t *testing.T) {
	for name, instances := range map[string][]deployment{
		"before the first time":       {{coarse, 0, 34}, {fine, 35, 37}, {fine, 52, 54}},
		"the old instance wrote last": {{timesAt{36, 100}, 0, 37}, {fine, 35, 38}, {fine, 52, 54}},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				var r recorder
				runDeployments(t, c, recipe.ScheduleConfig{Missed: recipe.RunAll}, func(ctx context.Context, f recipe.Firing) error {
					if f.Time().Second() == 36 {
						return nil
					}
					return r.fired(ctx, f)
				}, instances)
				r.want(t, "00:40", "00:50")
			})
		})
	}
}

func TestNextFollowsTheRunningInstances(t *testing.T) {
	for name, test := range map[string]struct {
		instances []deployment
		want      time.Time
	}{
		"later":                 {[]deployment{{timesAt{100}, 0, 8}, {timesAt{200}, 5, 30}}, secondOfTest(200)},
		"later, after a firing": {[]deployment{{timesAt{7, 100}, 0, 8}, {timesAt{200}, 5, 30}}, secondOfTest(200)},
		"no more times":         {[]deployment{{timesAt{100}, 0, 8}, {timesAt{-5}, 5, 30}}, time.Time{}},
		"the old one has ended": {[]deployment{{timesAt{7}, 0, 8}, {timesAt{200}, 5, 9}}, secondOfTest(200)},
		"canary withdrawn":      {[]deployment{{timesAt{200}, 0, 30}, {timesAt{100}, 5, 8}}, secondOfTest(200)},
		"side by side":          {[]deployment{{timesAt{100}, 0, 30}, {timesAt{200}, 5, 30}, {timesAt{200}, 7, 30}}, secondOfTest(100)},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				writes := runDeployments(t, c, recipe.ScheduleConfig{}, new(recorder).fired, test.instances)
				status := must(scheduleOn(t, c.Node("a"), recipe.ScheduleConfig{When: fine}).Status())(t)
				if !status.Next.Equal(test.want) || writes > 20 {
					t.Errorf("Next is %v after %d writes, want %v", status.Next, writes, test.want)
				}
			})
		})
	}
}
