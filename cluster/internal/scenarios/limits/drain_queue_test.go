package limits

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// A full cluster is when operators need these calls most.
func TestQueueCanBeManagedAtEveryLimit(t *testing.T) {
	for name := range limits {
		t.Run(name, func(t *testing.T) {
			if name != "quota" {
				tier.Slow(t)
			}
			var canceled string
			prepare := func(c *fullCluster) {
				ctx, queue := testcluster.Within(c.t, time.Minute), c.queue(c.mirror, "managed")
				canceled = scenarios.Must(queue.PutWith(ctx, 1, recipe.PutOptions{Delay: time.Hour, Unique: "a"}))
				scenarios.Must(queue.PutWith(ctx, 2, recipe.PutOptions{Delay: time.Second, Unique: "b"}))
			}
			atLimit(t, name, prepare, func(c *fullCluster) {
				ctx, queue := testcluster.Within(c.t, time.Hour), c.queue(c.mirror, "managed")
				step := func(what string, err error) {
					if err != nil {
						c.t.Fatalf("%s: %v", what, err)
					}
					c.fillAgain()
				}
				step("pause", queue.Pause(ctx))
				step("resume", queue.Resume(ctx))
				step("cancel", queue.Cancel(ctx, canceled))
				step("release", scenarios.Must(queue.Take(ctx)).Release(ctx))
				step("postpone", scenarios.Must(queue.Take(ctx)).Postpone(ctx, time.Second))
				task := scenarios.Must(queue.Take(ctx))
				step("give up", task.GiveUp(ctx, errors.New("no")))
				purged, err := queue.PurgeDeadLetters(ctx)
				if left, exists := c.mirror.Tree().Get(tree.Path{"managed"}); err != nil || purged != 1 || task.Deliveries() != 1 || exists {
					c.t.Errorf("after %d deliveries, purged %d letters: %v; left: %v", task.Deliveries(), purged, err, left.Value())
				}
			})
		})
	}
}
