package recipe_test

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// jitteredMinutes has a random time in the first 40 s of each minute.
type jitteredMinutes struct{}

func (jitteredMinutes) Next(t time.Time) time.Time {
	return t.Truncate(time.Minute).Add(time.Minute + rand.N(40*time.Second))
}

func TestJitteredTimetableLosesNoFiringInARestart(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		var fired atomic.Int64
		node, midnight := c.Node("a"), time.Now().Truncate(time.Hour)
		run := func(when recipe.Timetable, from, to time.Duration) {
			time.Sleep(time.Until(midnight.Add(from)))
			s, err := recipe.NewSchedule(node, tree.Path{"job"}, recipe.ScheduleConfig{When: when})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithDeadline(t.Context(), midnight.Add(to))
			defer cancel()
			_ = s.Run(ctx, func(context.Context, recipe.Firing) error { fired.Add(1); return nil })
		}
		run(recipe.Every(time.Hour), 0, 10*time.Second) // the next timetable must replace this one's time
		const minutes = 12
		for i := range time.Duration(minutes + 1) {
			run(jitteredMinutes{}, i*time.Minute+30*time.Second, i*time.Minute+55*time.Second)
		}
		if writes := node.Tree().Revision(); fired.Load() != minutes || writes > 4*minutes {
			t.Errorf("%d firings and %d writes in %d minutes", fired.Load(), writes, minutes)
		}
	})
}
