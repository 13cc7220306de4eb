package recipe_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// superviseWithGrace runs work for each feed, and fails the test if the supervisor reports a failure.
func superviseWithGrace(t *testing.T, node *cluster.Node, name string, grace time.Duration, work func(context.Context, recipe.Assigned[string]) error) (stop func() error) {
	s := must(recipe.NewSupervisor(node, pollersPath, cluster.NewMap[string](node, feedsPath), recipe.SupervisorConfig{
		Partitions: recipe.PartitionsConfig{Count: 4, TTL: 5 * time.Second, Failed: func(_ int, err error) { t.Error(err) }},
		Grace:      grace,
		Failed:     func(_ string, err error) { t.Error(err) },
	}))(t)
	return background(t, func(ctx context.Context) error { return s.Run(ctx, name, work) })
}

func TestSupervisorDeployInterruptsNoStep(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const feeds, step = 8, 2300 * time.Millisecond
		node := c.Node("a")
		must(node.Put(t.Context(), feedsPath, numberedFeeds(feeds)))(t)
		var starts atomic.Int64
		work := func(ctx context.Context, feed recipe.Assigned[string]) error {
			for starts.Add(1); ; {
				time.Sleep(step)
				if _, err := node.Put(ctx, tree.Path{"polled"}, feed.Key, feed.Condition()); err != nil {
					t.Errorf("%s was interrupted: %v", feed.Key, err)
				}
				select {
				case <-feed.Stopping():
					return nil
				default:
				}
			}
		}
		stopOld := superviseWithGrace(t, node, "old", time.Minute, work)
		c.Advance(time.Second)
		stopNew := superviseWithGrace(t, node, "new", time.Minute, work)
		if c.Advance(20 * time.Second); starts.Load() <= feeds {
			t.Error("no entry has moved")
		}
		began := time.Now()
		if _ = stopOld(); time.Since(began) > step+time.Second {
			t.Errorf("the stop took %v", time.Since(began))
		}
		if c.Advance(15 * time.Second); starts.Load() != 2*feeds {
			t.Errorf("%d calls, want one for each feed and instance", starts.Load())
		}
		_ = stopNew()
	})
}

func TestSupervisorGraceEnds(t *testing.T) {
	const grace = 20 * time.Second
	remove := func(path tree.Path) func(*testing.T, *clustertest.Cluster) {
		return func(t *testing.T, c *clustertest.Cluster) { must(c.Node("a").Delete(t.Context(), path))(t) }
	}
	for name, test := range map[string]struct {
		grace, least, most time.Duration
		event              func(*testing.T, *clustertest.Cluster)
	}{
		"by default at once": {},
		"in time":            {grace: grace, least: grace, most: grace},
		"with the entry":     {grace: grace, most: time.Second, event: remove(feedsPath)},
		"with the claim":     {grace: grace, most: 2 * time.Second, event: remove(pollersPath.Child("owners"))},
		"with the lease":     {grace: grace, most: 5 * time.Second, event: func(_ *testing.T, c *clustertest.Cluster) { c.Network().Isolate("a") }},
		"with the node":      {grace: grace, most: time.Second, event: func(_ *testing.T, c *clustertest.Cluster) { c.Node("a").Close() }},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				must(c.Node("a").Put(t.Context(), feedsPath, numberedFeeds(1)))(t)
				took := time.Duration(-1)
				stop := superviseWithGrace(t, c.Node("a"), "a", test.grace, func(ctx context.Context, feed recipe.Assigned[string]) error {
					<-feed.Stopping()
					began := time.Now()
					if test.event != nil {
						time.Sleep(100 * time.Millisecond)
						test.event(t, c)
					}
					<-ctx.Done()
					took = time.Since(began)
					return ctx.Err()
				})
				c.Advance(time.Second)
				if _ = stop(); took < test.least || took > test.most {
					t.Errorf("the context ended after %v, want %v to %v", took, test.least, test.most)
				}
			})
		})
	}
}
