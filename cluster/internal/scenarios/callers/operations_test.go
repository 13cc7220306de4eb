package callers

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestConcurrentOperatorsActOnce(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		operator := recipe.NewOperator(f.node, nil)
		held := scenarios.Must(f.mutex().Lock(f.ctx))
		broke := f.winners(cluster.ErrNotFound, func(int) error { return errOf(operator.BreakLock(f.ctx, f.path, held.Token())) })
		f.equal("successful breaks", len(broke), 1)

		var keys [callers]string
		together(func(caller int) { keys[caller] = scenarios.Must(f.queue().Put(f.ctx, caller)) })
		together(func(int) { f.ok(operator.PauseQueue(f.ctx, f.queuePath())) })
		cancelled := f.winners(cluster.ErrNotFound, func(int) error { return operator.CancelTask(f.ctx, f.queuePath(), keys[0]) })
		f.equal("successful cancellations", len(cancelled), 1)
		var purged atomic.Int64
		together(func(int) {
			purged.Add(int64(scenarios.Must(operator.PurgeQueue(f.ctx, f.queuePath(), recipe.TaskWaiting))))
		})
		f.equal("purged tasks", int(purged.Load()), callers-1)
	})
}

func TestConcurrentWritersFindTheirChangesInTheHistory(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		together(func(caller int) {
			author, found := fmt.Sprint("caller", caller), 0
			revision := scenarios.Must(f.node.Put(cluster.WithAuthor(f.ctx, author), f.path, caller))
			for change, err := range f.node.History(f.ctx, f.path, 0) {
				if f.ok(err) && change.Revision == revision && change.Author == author {
					found++
					break
				}
			}
			f.equal("own changes", found, 1)
		})
	})
}

func TestConcurrentWatchesAllReportAPartition(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		time.AfterFunc(time.Second, func() { c.Partition(id) })
		together(func(int) {
			var last error
			for _, err := range c.Node(id).Watch(t.Context(), tree.Subtree(nil), cluster.RequireLeader()) {
				last = err
			}
			if !errors.Is(last, cluster.ErrNoLeader) {
				t.Errorf("the watch ended with %v", last)
			}
		})
	})
}

func TestConcurrentCallersFillAndDrainTheMemory(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(latency, latency)
		f := &fixture{t: t, ctx: t.Context(), role: "follower", node: c.Node(c.Followers()[0]), path: tree.Path{"lock"}}
		together(func(caller int) { f.ok(errOf(f.queue().Put(f.ctx, caller))) })
		together(func(caller int) {
			for i, size := 0, 1<<18; size > 0; i++ {
				path := tree.Path{"fill", fmt.Sprint(caller, "-", i)}
				if _, err := f.node.Put(f.ctx, path, strings.Repeat("x", size)); err != nil {
					if _, stored := f.node.Tree().Get(path); stored || !errors.Is(err, cluster.ErrQuota) {
						f.errorf("a put failed with %v; stored: %v", err, stored)
					}
					size /= 4
				}
			}
		})
		var section occupancy
		together(func(int) {
			task, held := scenarios.Must(f.queue().Take(f.ctx)), scenarios.Must(f.mutex().Lock(f.ctx))
			section.visit(f, 1)
			f.ok(errors.Join(task.Ack(f.ctx), held.Unlock(f.ctx)))
		})
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}
