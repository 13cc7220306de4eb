package overload

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestCutOffLeaderStopsLeadingWithinItsLease(t *testing.T) {
	for queue, lease := range map[time.Duration]time.Duration{0: time.Second, 500 * time.Millisecond: 3 * time.Second} {
		runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
			leader := c.Leader()
			q.set(queue, c.IDs()...)
			time.Sleep(3 * time.Second)
			ctx, cancel := context.WithCancel(t.Context())
			var took time.Duration
			c.Node(leader).WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
				defer cancel()
				c.Partition(leader)
				began := time.Now()
				<-ctx.Done()
				took = time.Since(began)
				return nil
			})
			// A response that waits in the queue at the cut still renews the lease.
			if took == 0 || took > lease+queue+20*time.Millisecond {
				t.Errorf("with a queue of %v, the function ran for %v after the cut, want at most %v", queue, took, lease+queue)
			}
		})
	}
}

// The overloaded holder is cut off from members that are not, and whose clock therefore runs on time.
func TestOverloadStretchesNoLeaseStalenessOrDeadline(t *testing.T) {
	runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
		id, path := c.Followers()[0], tree.Path{"lock"}
		node, leader := c.Node(id), c.Node(c.Leader())
		held := scenarios.Must(scenarios.Must(recipe.NewMutex(node, path, ttl)).Lock(t.Context()))
		q.set(time.Second, id)
		time.Sleep(ttl)
		scenarios.Must(node.Read(t.Context()))
		if held.Context().Err() != nil {
			t.Fatal("the overload alone has ended the lock")
		}
		c.Partition(id)
		cut := time.Now()

		_, err := node.Set(testcluster.Within(t, 2*time.Second), tree.Path{"n"}, 1)
		if err == nil || time.Since(cut) > 2*time.Second {
			t.Errorf("a write with a deadline of 2 s returned %v after %v", err, time.Since(cut))
		}
		if _, err := node.ReadWithin(testcluster.Within(t, time.Millisecond), 2*time.Second); !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("a read that may be 2 s stale returned %v after that time", err)
		}
		scenarios.Must(scenarios.Must(recipe.NewMutex(leader, path, ttl)).Lock(t.Context()))
		if held.Context().Err() == nil || time.Since(cut) > ttl+time.Second {
			t.Errorf("the lock passed on after %v, and its former holder's context has the error %v", time.Since(cut), held.Context().Err())
		}
	})
}

func TestRequireLeaderSoonEndsTheWatchOfAnOverloadedMirrorThatIsCutOff(t *testing.T) {
	runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
		id := c.AddMirror()
		q.set(2500*time.Millisecond, id)
		time.Sleep(ttl)
		var cut time.Time
		for _, err := range c.Node(id).Watch(testcluster.Within(t, time.Minute), tree.Subtree(nil), cluster.RequireLeader()) {
			if err == nil {
				c.Partition(id)
				cut = time.Now()
				continue
			}
			// The feed times out after 3 s plus the extension, and the watch 3 s later. A last message may wait in the queue.
			if took := time.Since(cut); !errors.Is(err, cluster.ErrNoLeader) || took > 11*time.Second {
				t.Errorf("the watch ended after %v with %v", took, err)
			}
		}
	})
}

func TestTuneMayAssumeALeaseOfHalfTheHeartbeatTimeout(t *testing.T) {
	for _, change := range []func(*cluster.Engine){
		func(e *cluster.Engine) { e.Config.HeartbeatTimeout = 600 * time.Millisecond },
		func(e *cluster.Engine) { e.Config.LeaderLeaseTimeout *= 2 },
	} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			scenarios.MustApply(t, c.Node(c.Leader()), cluster.Add(tree.Path{"n"}, 1))
		}, func(cfg *cluster.Config) {
			tune := cfg.Tune
			cfg.Tune = func(e *cluster.Engine) {
				tune(e)
				change(e)
			}
		})
	}
}
