package limits

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestJobThatAddsDataSurvivesEveryLimit(t *testing.T) {
	var jobs *recipe.Jobs[int]
	prepare := func(c *fullCluster) {
		jobs = scenarios.Must(recipe.NewJobs[int](c.mirror, tree.Path{"adding"}, recipe.QueueConfig{Deliveries: 1, TTL: 2 * time.Second}))
		scenarios.Must(jobs.Put(c.t.Context(), 1))
	}
	for _, name := range tier.Pick([]string{"memory", "disk"}, []string{"memory", "disk", "quota", "lowered budget"}) {
		atLimit(t, name, prepare, func(c *fullCluster) {
			var rejections atomic.Int64
			options := recipe.WorkOptions{Failed: func(_ string, err error) {
				if rejections.Add(1); !errors.Is(err, c.rejection) {
					c.t.Errorf("%s: %v", name, err)
				}
			}}
			work := func(d time.Duration) recipe.QueueStats {
				_ = jobs.WorkWith(testcluster.Within(c.t, d), 2, options, func(_ context.Context, job *recipe.Job[int]) error {
					job.OnAck(cluster.Put(tree.Path{"result"}, strings.Repeat("x", 20_000)))
					return nil
				})
				return scenarios.Must(jobs.Stats(testcluster.Within(c.t, time.Minute)))
			}
			if stats, n := work(5*time.Second), rejections.Load(); stats.Dead != 0 || n < 2 || n > 3 {
				c.t.Errorf("%s: %+v after %d rejections", name, stats, n)
			}
			c.diskFree.Store(1 << 40)
			c.apply(cluster.Remove(tree.Path{"fill"}))
			stats := work(8 * time.Second)
			if _, done := c.mirror.Tree().Get(tree.Path{"result"}); !done || stats != (recipe.QueueStats{}) {
				c.t.Errorf("%s: with room, the result exists: %v, and the queue has %+v", name, done, stats)
			}
		})
	}
}
