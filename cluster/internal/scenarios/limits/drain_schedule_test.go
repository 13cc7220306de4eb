package limits

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestScheduleIsControlledAtALimit(t *testing.T) {
	for _, limit := range []string{"quota", "disk"} {
		t.Run(limit, func(t *testing.T) {
			if limit != "quota" {
				tier.Slow(t)
			}
			atLimit(t, limit, func(*fullCluster) {}, func(c *fullCluster) {
				t, ctx := c.t, testcluster.Within(c.t, time.Minute)
				job := scenarios.Must(recipe.NewSchedule(c.Nodes["b"], tree.Path{"report"}, recipe.ScheduleConfig{When: recipe.Daily(12, 0, time.UTC), Attempts: 1}))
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
				if status := scenarios.Must(job.Status()); !status.Paused || status.Requested || !status.Last.Manual || status.Last.Error != "" {
					t.Errorf("the status is %+v", status)
				}
				if err := job.Resume(ctx); err != nil || scenarios.Must(job.Status()).Paused {
					t.Errorf("the schedule was not resumed: %v", err)
				}
			})
		})
	}
}
