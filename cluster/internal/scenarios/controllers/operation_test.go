package controllers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

func TestReconcilerStartsReportsAndDrainsInAFullCluster(t *testing.T) {
	const deleting = 9
	filler := tree.Path{"filler"}
	for _, limit := range []string{"memory", "quota"} {
		t.Run(limit, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, mirror := c.Node("a"), c.Node(c.AddMirror())
				entries := nestedApps(node)
				// Only the first entry has a status already, so the others must grow.
				putApps(t, node, 4, 2)
				scenarios.Must(entries.Ref(entries.key(0)).Put(t.Context(), app{Spec: 2, Status: 1}))
				if limit == "quota" {
					scenarios.MustApply(t, node, cluster.SetQuota(nil, cluster.Quota{Items: uint64(node.Tree().Root().Count())}))
				}
				for size := 256 << 10; size > 0; {
					_, err := node.Apply(t.Context(), cluster.Create(filler, strings.Repeat("x", size)))
					if errors.Is(err, cluster.ErrQuota) {
						size /= 4
					} else if err != nil {
						t.Fatal(err)
					}
				}
				defer reconcile(t, mirror, "m", func(ctx context.Context, entry *reconciliation) error {
					if entry.Value.Spec != deleting {
						return copySpec(ctx, entry)
					}
					_, err := nestedApps(mirror).Ref(entry.Key).Delete(ctx, entry.Condition())
					return err
				})()
				c.Advance(6 * time.Second)
				expectReconciled(t, node, "at the limit", 1)
				expectMetric(t, node, "failing_entries", 3, 3)

				last := entries.Ref(entries.key(3))
				scenarios.Must(last.Put(t.Context(), app{Spec: deleting}))
				c.Advance(1100 * time.Millisecond)
				if scenarios.Must(last.Get()).Exists {
					t.Error("the finalizer has not deleted its entry")
				}
				scenarios.MustApply(t, node, cluster.Delete(filler), cluster.SetQuota(nil, cluster.Quota{}))
				c.Advance(20 * time.Second)
				expectReconciled(t, node, "below the limit", 3)
				expectMetric(t, node, "failing_entries", 0, 0)
			}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
		})
	}
}

func TestEachInstanceGetsItsTurnOnContendedEntries(t *testing.T) {
	const n = 16
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		leader := c.Node(c.Leader())
		putApps(t, leader, n, 1)
		for _, id := range append(c.IDs(), c.AddMirror()) {
			defer reconcile(t, c.Node(id), id, copySpec)()
		}
		c.Advance(3 * time.Second)
		// A writer on the leader counts up each spec as fast as it can.
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for entries, i := nestedApps(leader), 0; i < n; i++ {
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = entries.Ref(entries.key(i)).Update(ctx, func(a app) (app, error) {
						a.Spec++
						return a, nil
					})
				}
			})
		}
		c.Advance(250 * time.Millisecond)
		for entry, err := range nestedApps(leader).All() {
			if a := entry.Value; err != nil || a.Status < max(a.Spec/2, 2) {
				t.Errorf("%s is %+v, error %v", entry.Key, a, err)
			}
		}
		stop()
		writers.Wait()
		c.Advance(time.Second)
		expectReconciled(t, leader, "after the writers", n)
	})
}

func TestDeployWithAnotherConfigurationKeepsOneCallAtATime(t *testing.T) {
	const n = 12
	for _, count := range []int{4, 6} {
		t.Run(fmt.Sprint(count, " partitions"), func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				putApps(t, node, n, 1)
				var active sync.Map
				slowly := func(ctx context.Context, entry *reconciliation) error {
					if _, overlaps := active.LoadOrStore(entry.Key, true); overlaps {
						t.Errorf("%s has two calls", entry.Key)
					}
					defer active.Delete(entry.Key)
					time.Sleep(200 * time.Millisecond)
					return copySpec(ctx, entry)
				}
				old := []func(){reconcile(t, node, "old1", slowly), reconcile(t, node, "old2", slowly)}
				c.Advance(2 * time.Second)
				cfg := quickConfig()
				cfg.Resync, cfg.Workers, cfg.Partitions.Count, cfg.Partitions.TTL = time.Second, 4, count, 10*time.Second
				for i, stop := range old {
					defer reconcileWith(t, node, fmt.Sprint("new", i), cfg, slowly)()
					putApps(t, node, n, i+2)
					c.Advance(100 * time.Millisecond)
					stop()
					c.Advance(4 * time.Second)
					expectReconciled(t, node, fmt.Sprint("after step ", i), n)
				}
			})
		})
	}
}
