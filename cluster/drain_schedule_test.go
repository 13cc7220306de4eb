package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/tier"
)

func TestScheduleIsControlledAtALimit(t *testing.T) {
	for _, limit := range []string{"quota at level 4", "quota", "disk"} {
		t.Run(limit, func(t *testing.T) {
			if limit != "quota at level 4" {
				tier.Slow(t)
			}
			atLimit(t, limit, func(*fullCluster) {}, func(c *fullCluster) {
				t, ctx := c.t, within(c.t, time.Minute)
				job := must(recipe.NewSchedule(c.nodes["b"], path("report"), recipe.ScheduleConfig{When: recipe.Daily(12, 0, time.UTC), Attempts: 1}))
				if err := job.RunNow(ctx); err != nil {
					t.Fatal(err)
				}
				// The first attempt is stopped gracefully, and the second commits.
				for attempt := range 2 {
					running, stop := context.WithCancel(ctx)
					_ = job.Run(running, func(ctx context.Context, f recipe.Firing) error {
						defer stop()
						if attempt == 1 {
							return f.Commit(ctx)
						}
						if err := job.Pause(ctx); err != nil {
							t.Error(err)
						}
						return errors.New("interrupted")
					})
				}
				if status := must(job.Status()); !status.Paused || status.Requested || !status.Last.Manual || status.Last.Error != "" {
					t.Errorf("the status is %+v", status)
				}
				if err := job.Resume(ctx); err != nil || must(job.Status()).Paused {
					t.Errorf("the schedule was not resumed: %v", err)
				}
			})
		})
	}
}
