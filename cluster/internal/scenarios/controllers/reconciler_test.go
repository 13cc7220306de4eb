package controllers

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

type reconciliation = recipe.Reconciliation[app]

// reconcile runs an instance for the nested apps until stop is called.
func reconcile(t *testing.T, node *cluster.Node, name string, f func(context.Context, *reconciliation) error) (stop func()) {
	return reconcileWith(t, node, name, quickConfig(), f)
}

// quickConfig has few partitions, which move without a wait, and logs no failures.
func quickConfig() recipe.ReconcilerConfig {
	partitions := recipe.PartitionsConfig{Count: 4, TTL: 5 * time.Second, Grace: -1, Failed: func(int, error) {}}
	return recipe.ReconcilerConfig{Failed: func(string, error) {}, Partitions: partitions}
}

func reconcileWith(
	t *testing.T, node *cluster.Node, name string, cfg recipe.ReconcilerConfig, f func(context.Context, *reconciliation) error,
) (stop func()) {
	reconciler := scenarios.Must(recipe.NewReconciler[app](node, controllerPath, nestedApps(node).collection, cfg))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = reconciler.Run(ctx, name, f) })
	return func() {
		cancel()
		running.Wait()
	}
}

func putApps(t *testing.T, node *cluster.Node, n, spec int) {
	var ops []cluster.Op
	for entries, i := nestedApps(node), 0; i < n; i++ {
		ops = append(ops, entries.Ref(entries.key(i)).PutOps(app{Spec: spec})...)
	}
	scenarios.MustApply(t, node, ops...)
}

func setStatus(ctx context.Context, entry *reconciliation, status int) error {
	_, err := entry.Update(ctx, func(a app) (app, error) {
		a.Status = status
		return a, nil
	})
	return err
}

func copySpec(ctx context.Context, entry *reconciliation) error {
	if !entry.Exists {
		return nil
	}
	return setStatus(ctx, entry, entry.Value.Spec)
}

// expectReconciled checks how many entries have their spec as their status.
func expectReconciled(t *testing.T, node *cluster.Node, when string, want int) {
	t.Helper()
	got := 0
	for entry, err := range nestedApps(node).All() {
		if err == nil && entry.Value.Status == entry.Value.Spec {
			got++
		}
	}
	if got != want {
		t.Errorf("%s, %d entries are reconciled, want %d", when, got, want)
	}
}

// expectMetric checks the range of one of the metrics gstate_recipe_reconciler_*.
func expectMetric(t *testing.T, node *cluster.Node, name string, least, most float64) {
	t.Helper()
	metrics := recipe.NewMonitor(node).Metrics()
	m := metrics[slices.IndexFunc(metrics, func(m cluster.Metric) bool { return m.Name == "gstate_recipe_reconciler_"+name })]
	if len(m.Samples) != 1 || m.Samples[0].Value < least || m.Samples[0].Value > most {
		t.Errorf("%s is %v, want %v to %v", name, m.Samples, least, most)
	}
}

func TestDependencyThatContainsTheEntry(t *testing.T) {
	tenant := tree.Path{"tenants", "t0000"}
	// In the steps of the first call, u is its own update, d a write to the dependency and o a write elsewhere.
	for steps, want := range map[string]int64{"u": 1, "uo": 1, "uu": 1, "d": 2, "du": 2, "ud": 2, "udo": 2, "udu": 2} {
		for _, where := range []string{"member", "mirror"} {
			t.Run(steps+"/"+where, func(t *testing.T) {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					node := c.Node("a")
					putApps(t, node, 1, 1)
					if where == "mirror" {
						node = c.Node(c.AddMirror())
					}
					var calls atomic.Int64
					defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) (err error) {
						entry.DependOn(tenant)
						if calls.Add(1) > 1 {
							return nil
						}
						for i, step := range steps {
							switch step {
							case 'u':
								err = setStatus(ctx, entry, i+1)
							case 'd':
								_, err = node.Set(ctx, tenant.Child("plan"), "large")
							case 'o':
								_, err = node.Set(ctx, tree.Path{"other"}, 1)
							}
							if err != nil {
								t.Error(err)
							}
						}
						return nil
					})()
					c.Advance(3 * time.Second)
					if got := calls.Load(); got != want {
						t.Errorf("%d calls, want %d", got, want)
					}
				})
			})
		}
	}
}

func TestStatusesFollowRestoresRevertsAndLostLeases(t *testing.T) {
	const n = 12
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		node, mirror, offsets := c.Node("a"), c.AddMirror(), tree.Path{"offsets"}
		setOffsets := func(offset int) {
			all := map[string]int{}
			for i := range n {
				all[nestedApps(node).key(i)] = offset
			}
			scenarios.MustApply(t, node, cluster.Put(offsets, all))
		}
		putApps(t, node, n, 1)
		setOffsets(10)
		first := node.Tree().Revision()
		var backup bytes.Buffer
		scenarios.Must(node.Backup(t.Context(), &backup))
		for _, id := range []string{"b", mirror} {
			local := c.Node(id)
			defer reconcile(t, local, id, func(ctx context.Context, entry *reconciliation) error {
				if !entry.Exists {
					return nil
				}
				offset, _ := local.Tree().Get(offsets.Child(entry.Key))
				time.Sleep(200 * time.Millisecond)
				entry.DependOn(offsets.Child(entry.Key))
				return setStatus(ctx, entry, entry.Value.Spec+int(offset.Value().Int()))
			})()
		}
		expect := func(after string, status int) {
			t.Helper()
			c.Advance(15 * time.Second)
			page := scenarios.Must(nestedApps(node).Find(cluster.Search{Where: tree.Field("status").Equals(status)}))
			if len(page.Entries) != n {
				t.Fatalf("after %s, %d of %d entries have the status %d", after, len(page.Entries), n, status)
			}
		}
		expect("the start", 11)

		putApps(t, node, n, 2)
		setOffsets(20)
		c.Advance(100 * time.Millisecond)
		scenarios.Must(node.Revert(t.Context(), offsets, first))
		expect("a revert during the calls", 12)

		setOffsets(30)
		c.Advance(100 * time.Millisecond)
		scenarios.Must(node.Restore(t.Context(), scenarios.Must(cluster.ReadBackup(&backup)), nil))
		expect("a restore during the calls", 11)

		scenarios.MustApply(t, node, cluster.Put(offsets, "text"))
		expect("a leaf replaced the dependencies", 1)

		setOffsets(40)
		c.Advance(100 * time.Millisecond)
		c.Partition(mirror)
		setOffsets(50)
		expect("the loss of an instance", 51)
		c.Heal()
		c.Advance(10 * time.Second)
		putApps(t, node, n, 3)
		expect("its return", 53)
	})
}

func TestUpdateThatAQuotaRejectsBacksOff(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		putApps(t, node, 1, 1)
		scenarios.MustApply(t, node, cluster.SetQuota(tree.Path{"tenants", "t0000", "apps", "a00"}, cluster.Quota{Children: 1}))
		var calls atomic.Int64
		defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) error {
			calls.Add(1)
			err := setStatus(ctx, entry, 1)
			if !errors.Is(err, cluster.ErrQuota) {
				t.Errorf("the update: %v", err)
			}
			return err
		})()
		c.Advance(10 * time.Second)
		if got := calls.Load(); got < 7 || got > 8 {
			t.Errorf("%d calls in 10 s, want 7 or 8", got)
		}
	})
}

func TestFailingCallsThatWriteDependenciesPause(t *testing.T) {
	for name, depend := range map[string]func(context.Context, *cluster.Node, *reconciliation){
		"each records its failure in the other's dependency": func(_ context.Context, _ *cluster.Node, entry *reconciliation) {
			entry.DependOn(tree.Path{"tenants", "t0000"})
		},
		"each takes a claim and gives it back": func(ctx context.Context, node *cluster.Node, entry *reconciliation) {
			claim := tree.Path{"hosts", entry.Key}
			entry.DependOn(claim)
			_, _ = node.Set(ctx, claim, true)
			_, _ = node.Delete(ctx, claim)
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
				node := c.Node("a")
				putApps(t, node, 2, 1)
				var calls atomic.Int64
				defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) error {
					calls.Add(1)
					depend(ctx, node, entry)
					return errors.Join(errors.New("failed"), setStatus(ctx, entry, entry.Value.Status+1))
				})()
				c.Advance(10 * time.Second)
				if got := calls.Load(); got < 14 || got > 28 {
					t.Errorf("%d calls for two entries in 10 s, want 14 to 28", got)
				}
			})
		})
	}
}

func TestChangeOfADependencyShortensTheBackOff(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, plan := c.Node("a"), tree.Path{"plan"}
		putApps(t, node, 1, 1)
		var calls atomic.Int64
		defer reconcile(t, node, "a", func(_ context.Context, entry *reconciliation) error {
			calls.Add(1)
			entry.DependOn(plan)
			return errors.New("failed")
		})()
		c.Advance(30 * time.Second)
		calls.Store(0)
		expectWithin(t, time.Minute, "the next retry", &calls, 1)
		c.Advance(2 * time.Second)
		calls.Store(0)
		expect := func(when string, d time.Duration, want int64) {
			t.Helper()
			c.Advance(d)
			if got := calls.Swap(0); got != want {
				t.Errorf("%d calls %s, want %d", got, when, want)
			}
		}
		scenarios.MustApply(t, node, cluster.Put(plan, 1))
		expect("right after a change, long after a failure", 10*time.Millisecond, 1)
		scenarios.MustApply(t, node, cluster.Put(plan, 2))
		expect("within a second of the next failure", 900*time.Millisecond, 0)
		expect("after that second", 200*time.Millisecond, 1)
		putApps(t, node, 1, 2)
		expect("right after a change of the entry", 10*time.Millisecond, 0)
		expect("a second after that change", time.Second, 1)
	})
}
