package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

type app struct {
	Spec     int `json:"spec,omitempty"`
	Status   int `json:"status,omitempty"`
	Failures int `json:"failures,omitempty"`
}

var controllerPath = tree.Path{"controllers", "apps"}

func appKey(i int) string { return fmt.Sprintf("tenants.t%d.apps.a%d", i/10, i%10) }

func appsOn(t *testing.T, node *cluster.Node) cluster.Group[app] {
	return must(cluster.NewGroup[app](node, "tenants.*.apps"))(t)
}

func putApps(t *testing.T, node *cluster.Node, n int) {
	var ops []cluster.Op
	for i := range n {
		ops = append(ops, appsOn(t, node).Ref(appKey(i)).PutOps(app{Spec: 1})...)
	}
	must(node.Apply(t.Context(), ops...))(t)
}

// controller runs a reconciler, and records its calls.
type controller struct {
	stop func()

	mu    sync.Mutex
	calls []string
}

type reconcileFunc = func(context.Context, *recipe.Reconciliation[app]) error

func startController(t *testing.T, node *cluster.Node, name string, cfg recipe.ReconcilerConfig, reconcile reconcileFunc) *controller {
	if cfg.Failed == nil {
		cfg.Failed = func(string, error) {}
	}
	cfg.Partitions = recipe.PartitionsConfig{Count: 6, TTL: ttl, Grace: -1}
	reconciler := must(recipe.NewReconciler(node, controllerPath, appsOn(t, node), cfg))(t)
	ctx, cancel := context.WithCancel(t.Context())
	c := new(controller)
	var running sync.WaitGroup
	running.Go(func() {
		_ = reconciler.Run(ctx, name, func(ctx context.Context, a *recipe.Reconciliation[app]) error {
			c.mu.Lock()
			c.calls = append(c.calls, a.Key)
			c.mu.Unlock()
			return reconcile(ctx, a)
		})
	})
	c.stop = func() {
		cancel()
		running.Wait()
	}
	return c
}

// take returns the keys of the calls since it was last called.
func (c *controller) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.calls
	c.calls = nil
	return calls
}

func (c *controller) expect(t *testing.T, what string, calls int) {
	t.Helper()
	time.Sleep(3 * time.Second)
	if got := c.take(); len(got) != calls {
		t.Fatalf("%s: the calls are %q, want %d", what, got, calls)
	}
}

func copySpec(ctx context.Context, a *recipe.Reconciliation[app]) error {
	if !a.Exists {
		return nil
	}
	_, err := a.Update(ctx, func(v app) (app, error) {
		v.Status = a.Value.Spec
		return v, nil
	})
	return err
}

func TestReconcilerSpreadsEntriesFromAnEmptyClusterOn(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		var controllers []*controller
		for _, id := range names {
			controllers = append(controllers, startController(t, c.Node(id), id, recipe.ReconcilerConfig{}, copySpec))
			defer controllers[len(controllers)-1].stop()
		}
		c.Advance(5 * time.Second)
		putApps(t, c.Node("a"), 60)
		takeAll := func() (all []string) {
			c.Advance(5 * time.Second)
			for _, controller := range controllers {
				calls := controller.take()
				if len(calls) == 0 {
					t.Error("an instance has no entries")
				}
				all = append(all, calls...)
			}
			return all
		}
		if calls := takeAll(); len(calls) != 60 {
			t.Errorf("%d calls for 60 new entries", len(calls))
		}
		for entry, err := range appsOn(t, c.Node("b")).All() {
			if err != nil || entry.Value.Status != 1 {
				t.Errorf("%+v, %v", entry, err)
			}
		}
		controllers[0].stop()
		controllers = controllers[1:]
		if calls := takeAll(); len(calls) == 0 || len(calls) > 40 {
			t.Errorf("%d calls for a third of 60 entries", len(calls))
		}
		must(c.Node("a").Delete(t.Context(), tree.Path{"tenants"}))(t)
		if calls := takeAll(); len(calls) != 60 {
			t.Errorf("%d calls for 60 deleted entries", len(calls))
		}
	})
}

func TestRecordingAFailureKeepsTheBackOff(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putApps(t, node, 2)
		controller := startController(t, node, "a", recipe.ReconcilerConfig{}, func(ctx context.Context, a *recipe.Reconciliation[app]) error {
			if a.Key != appKey(0) || a.Value.Spec == 2 {
				return nil
			}
			a.DependOn(tree.Path{"tenants", "t0"}) // contains the entry
			_, err := a.Update(ctx, func(v app) (app, error) {
				v.Failures++
				return v, nil
			})
			if a.Value.Failures == 1 {
				runtime.Goexit()
			}
			panic(err)
		})
		defer controller.stop()
		c.Advance(10 * time.Second)
		if calls := controller.take(); len(calls) < 8 || len(calls) > 9 {
			t.Errorf("%d calls in 10 s, want 7 or 8 that fail and 1 other", len(calls))
		}
		c.Advance(10 * time.Minute)
		if calls := controller.take(); len(calls) < 10 || len(calls) > 23 {
			t.Errorf("%d calls in 10 minutes, want one or two each minute", len(calls))
		}
		reconcilerMetric(t, node, "failing_entries", 1, 1)
		reconcilerMetric(t, node, "oldest_age_seconds", 600, 620)
		in := recipe.NewInspector(node, nil)
		if summary := in.State(must(in.Find(controllerPath))(t), 0).Summary; summary != "reconciler with 6 partitions on 1 instance, 1 failing" {
			t.Errorf("the summary is %q", summary)
		}
		must(appsOn(t, node).Ref(appKey(0)).Put(t.Context(), app{Spec: 2}))(t)
		c.Advance(1100 * time.Millisecond)
		if calls := controller.take(); len(calls) != 1 {
			t.Errorf("%d calls a second after the correction", len(calls))
		}
		c.Advance(10 * time.Second)
		reconcilerMetric(t, node, "failing_entries", 0, 0)
	})
}

func reconcilerMetric(t *testing.T, node *cluster.Node, name string, least, most float64) {
	t.Helper()
	metrics := recipe.NewMonitor(node).Metrics()
	m := metrics[slices.IndexFunc(metrics, func(m cluster.Metric) bool { return m.Name == "gstate_recipe_reconciler_"+name })]
	if len(m.Samples) != 1 || m.Samples[0].Value < least || m.Samples[0].Value > most {
		t.Errorf("%s is %v, want %v to %v", name, m.Samples, least, most)
	}
}

func TestWritesDuringACallCauseOneMore(t *testing.T) {
	spec, status := tree.Path{"tenants", "t0", "apps", "a0", "spec"}, tree.Path{"tenants", "t0", "apps", "a0", "status"}
	host := tree.Path{"hosts", "shop"}
	// A nil step is the call's own update. The test writes the operations of the others.
	for name, test := range map[string]struct {
		steps [][]cluster.Op
		calls int
	}{
		"only its own update":             {[][]cluster.Op{nil}, 1},
		"a write before its update":       {[][]cluster.Op{{cluster.Put(spec, 2)}, nil}, 2},
		"writes after its update":         {[][]cluster.Op{nil, {cluster.Put(spec, 2)}, {cluster.Put(spec, 3)}}, 2},
		"a write that undoes its update":  {[][]cluster.Op{nil, {cluster.Delete(status)}}, 2},
		"a write of the same value":       {[][]cluster.Op{{cluster.Put(spec, 1)}}, 1},
		"a dependency before DependOn":    {[][]cluster.Op{{cluster.Put(host, 1)}}, 2},
		"a dependency that came and went": {[][]cluster.Op{{cluster.Put(host, 1)}, {cluster.Delete(host)}}, 2},
		"a sibling of a dependency":       {[][]cluster.Op{{cluster.Put(tree.Path{"hosts", "blog"}, 1)}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				node, steps := c.Node("a"), test.steps
				putApps(t, node, 1)
				controller := startController(t, node, "a", recipe.ReconcilerConfig{}, func(ctx context.Context, a *recipe.Reconciliation[app]) error {
					for ; len(steps) > 0; steps = steps[1:] {
						var err error
						if steps[0] == nil {
							err = copySpec(ctx, a)
						} else {
							_, err = node.Apply(ctx, steps[0]...)
						}
						if err != nil {
							t.Error(err)
						}
					}
					a.DependOn(host)
					return nil
				})
				defer controller.stop()
				controller.expect(t, name, test.calls)
			})
		})
	}
}

func TestDependenciesHoldUntilTheNextCall(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putApps(t, node, 20)
		controller := startController(t, node, "a", recipe.ReconcilerConfig{}, func(_ context.Context, a *recipe.Reconciliation[app]) error {
			if a.Value.Spec == 1 {
				a.DependOn(tree.Path{"agents", a.Key})
			}
			return nil
		})
		defer controller.stop()
		controller.expect(t, "the takeover", 20)
		apply := func(op cluster.Op, calls int) {
			t.Helper()
			must(node.Apply(t.Context(), op))(t)
			controller.expect(t, fmt.Sprint(op), calls)
		}
		apply(cluster.Put(tree.Path{"agents", appKey(1), "load"}, 1), 1)
		apply(cluster.Put(tree.Path{"agents", appKey(1), "load"}, 2), 1)
		apply(cluster.Put(tree.Path{"agents", "other"}, 1), 0)
		apply(cluster.Put(tree.Path{"agents", appKey(2)}, 1), 1)
		apply(cluster.Put(tree.Path{"tenants", "t0", "apps", "a2", "spec"}, 2), 1)
		apply(cluster.Delete(tree.Path{"agents"}), 1)
	})
}

func TestResyncIsSpreadAndNeedsNoWrite(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putApps(t, node, 100)
		controller := startController(t, node, "a", recipe.ReconcilerConfig{Resync: time.Minute}, copySpec)
		defer controller.stop()
		c.Advance(10 * time.Second)
		controller.take()
		revision := node.Tree().Revision()
		var all []string
		for range 4 {
			c.Advance(15 * time.Second)
			calls := controller.take()
			if all = append(all, calls...); len(calls) < 5 || len(calls) > 50 {
				t.Errorf("%d of 100 entries in a quarter of the period", len(calls))
			}
		}
		slices.Sort(all)
		if calls := len(all); calls != 100 || len(slices.Compact(all)) != 100 || node.Tree().Revision() != revision {
			t.Errorf("%d calls and %d writes in one period", calls, node.Tree().Revision()-revision)
		}
	})
}

func TestUpdateWithoutAChangeNeedsNoQuorum(t *testing.T) {
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		id := c.Followers()[0]
		putApps(t, c.Node(id), 1)
		cfg := recipe.ReconcilerConfig{Failed: func(_ string, err error) { t.Error(err) }}
		controller := startController(t, c.Node(id), id, cfg, func(ctx context.Context, a *recipe.Reconciliation[app]) error {
			a.After(time.Hour)
			a.After(time.Second)
			return copySpec(ctx, a)
		})
		defer controller.stop()
		c.Advance(1500 * time.Millisecond)
		controller.take()
		c.Partition(id)
		defer c.Heal()
		controller.expect(t, "3 s without a quorum", 3)
	})
}

func TestChangedEntriesTakeTurnsWithOthers(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putApps(t, node, 30)
		hot := appKey(29)
		controller := startController(t, node, "a", recipe.ReconcilerConfig{Workers: 1}, func(ctx context.Context, a *recipe.Reconciliation[app]) error {
			time.Sleep(time.Second)
			if a.Key == hot && a.Value.Spec > 1 {
				_, _ = appsOn(t, node).Ref(hot).Put(ctx, app{Spec: a.Value.Spec + 1})
			}
			return nil
		})
		defer controller.stop()
		c.Advance(6500 * time.Millisecond)
		reconcilerMetric(t, node, "waiting_entries", 20, 29)
		seen := controller.take()
		for i := 27; i < 30; i++ {
			must(appsOn(t, node).Ref(appKey(i)).Put(t.Context(), app{Spec: 2}))(t)
		}
		c.Advance(time.Minute)
		calls := controller.take()
		if first := slices.Sorted(slices.Values([]string{calls[0], calls[2], calls[4]})); !slices.Equal(first, []string{appKey(27), appKey(28), hot}) || len(calls) > 61 {
			t.Errorf("%d calls begin with %q", len(calls), first)
		}
		if served := slices.Compact(slices.Sorted(slices.Values(append(seen, calls...)))); len(served) != 30 {
			t.Errorf("%d of 30 entries have had a call", len(served))
		}
	})
}

func TestReconcilerFinishesCallsAndFencesFormerOwners(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putApps(t, node, 1)
		var former *recipe.Reconciliation[app]
		controller := startController(t, node, "a", recipe.ReconcilerConfig{}, func(ctx context.Context, a *recipe.Reconciliation[app]) error {
			<-a.Stopping()
			time.Sleep(time.Second)
			former = a
			return copySpec(ctx, a)
		})
		controller.expect(t, "the takeover", 1)
		controller.stop()
		if entry := must(appsOn(t, node).Ref(appKey(0)).Get())(t); entry.Value.Status != 1 || entry.Key != appKey(0) {
			t.Errorf("the call has not finished: %+v", entry)
		}
		if _, err := former.Update(t.Context(), func(app) (app, error) { return app{}, nil }); !errors.Is(err, recipe.ErrLost) {
			t.Errorf("a former owner's update: %v", err)
		}
	})
}

func TestReconcilerOfAMapReportsWhatItCannotDecode(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		apps := cluster.NewMap[app](node, tree.Path{"apps"})
		for _, path := range []tree.Path{{"apps"}, {"apps", "x", "y"}} {
			if _, err := recipe.NewReconciler(node, path, apps, recipe.ReconcilerConfig{}); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("a reconciler at %v: %v", path, err)
			}
		}
		var r recorder
		cfg := recipe.ReconcilerConfig{Failed: func(key string, err error) { r.note("%q %v", key, errors.Is(err, cluster.ErrWrongKind)) }}
		reconciler := must(recipe.NewReconciler(node, controllerPath, apps, cfg))(t)
		go reconciler.Run(t.Context(), "a", func(_ context.Context, a *recipe.Reconciliation[app]) error {
			r.note("%s %v", a.Key, a.Exists)
			return nil
		})
		c.Advance(time.Second)
		step := func(op cluster.Op, wait time.Duration, want string) {
			t.Helper()
			must(node.Apply(t.Context(), op))(t)
			c.Advance(wait)
			r.mu.Lock()
			defer r.mu.Unlock()
			if got := strings.Join(slices.Sorted(slices.Values(r.seen)), ", "); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			r.seen = nil
		}
		step(cluster.Put(tree.Path{"apps", "a.b"}, "text"), 40*time.Millisecond, `"a.b" true`)
		step(cluster.Put(tree.Path{"apps", "a.b"}, app{}), time.Second, `a.b true`)
		step(cluster.Put(tree.Path{"apps"}, []app{{}}), time.Second, `"" true, a.b false`)
	})
}
