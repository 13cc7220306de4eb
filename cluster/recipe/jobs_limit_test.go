package recipe_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestJobWhoseResultExceedsAQuotaWaitsForRoom(t *testing.T) {
	for name, test := range map[string]struct {
		maxBackoff time.Duration
		unmovable  bool
		mostCalls  int64
	}{
		"the wait doubles":        {mostCalls: 4},
		"the wait is at least 1s": {maxBackoff: time.Millisecond, mostCalls: 9},
		"the job cannot be moved": {unmovable: true, mostCalls: 4},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				ctx, node, results := t.Context(), c.Node("a"), tree.Path{"results"}
				var worker recipe.Node = node
				if test.unmovable {
					worker = unmovingNode{node}
				}
				jobs := jobsOn(t, worker, recipe.QueueConfig{Deliveries: 1, MaxBackoff: test.maxBackoff})
				must(jobs.Put(ctx, 0))(t)
				must(jobs.Put(ctx, 1))(t)
				noError(t, node.SetQuota(ctx, results, cluster.Quota{Items: 2}))
				var calls atomic.Int64
				w := startWork(t, jobs, 1, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
					if job.OnAck(cluster.Add(jobsDone, 1)); job.Value == 0 {
						calls.Add(1)
						job.OnAck(cluster.Put(results, []int{1, 2, 3}))
					}
					return nil
				})
				c.Advance(8 * time.Second)
				done, _ := node.Tree().Get(jobsDone)
				if n, failed := calls.Load(), w.failed(); n < 3 || n > test.mostCalls || done.Value().Int() != 1 || !strings.Contains(failed[0], "quota") {
					t.Errorf("%d calls, %v other jobs done, and the failures %q", n, done.Value(), failed)
				}
				noError(t, node.SetQuota(ctx, results, cluster.Quota{}))
				c.Advance(9 * time.Second)
				checkDrained(t, c, `{"done":2,"results":[1,2,3]}`)
			})
		})
	}
}

// unmovingNode has no room for delayed tasks.
type unmovingNode struct{ recipe.Node }

func (n unmovingNode) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if after, _, err := (cluster.Transaction{Then: ops}).Try(n.Tree()); err == nil {
		if _, delayed := after.Get(queuePath.Child("delayed")); delayed {
			return cluster.Result{}, cluster.ErrQuota
		}
	}
	return n.Node.Apply(ctx, ops...)
}

func TestChainDrainsBesideFailedJobsAtAQuota(t *testing.T) {
	tier.Long(t)
	for name, test := range map[string]struct {
		next recipe.PutOptions
		want int
	}{
		"plain":    {want: 1},
		"unique":   {recipe.PutOptions{Unique: "u"}, 1},
		"sequence": {recipe.PutOptions{Sequence: "s"}, 1},
		"delayed":  {next: recipe.PutOptions{Delay: time.Hour}},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				const failing = 500
				ctx, node, app := t.Context(), c.Node("a"), queuePath[:1]
				next := must(recipe.NewJobs[int](node, app.Child("next"), recipe.QueueConfig{}))(t)
				putJobs(t, node, 0, failing, noOptions)
				large := must(recipe.NewJobs[string](node, queuePath, recipe.QueueConfig{}))(t)
				must(large.Put(ctx, strings.Repeat("x", 1000)))(t)
				item, _ := node.Tree().Get(app)
				noError(t, node.SetQuota(ctx, app, cluster.Quota{Items: uint64(item.Count())}))
				q := queueOn(t, node, recipe.QueueConfig{Backoff: time.Hour, MaxBackoff: time.Hour, Jitter: 0.2})
				for range failing {
					noError(t, must(q.Take(ctx))(t).Fail(ctx, errors.New("the server is down")))
				}
				err := must(q.Take(ctx))(t).Ack(ctx, must(next.PutOps(1, test.next))(t)...)
				if stats := must(next.Stats(ctx))(t); stats.Waiting+stats.Delayed != test.want {
					t.Errorf("the next queue has %+v after the error %v, want %d jobs", stats, err, test.want)
				}
			})
		})
	}
}
