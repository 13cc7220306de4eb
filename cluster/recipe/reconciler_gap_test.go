package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// gapScenario has the steps of a test in which a reconciler may miss deletions.
type gapScenario struct {
	t *testing.T
	c *testCluster
	// seen records the calls for deleted entries, and "gap" for each report of missing ones.
	seen recorder
	// onlyGaps omits the calls from seen.
	onlyGaps bool
}

// start runs an instance on a node, and waits for longer than the period that the next owner repeats.
func (s *gapScenario) start(id string) (stop func() error) {
	cfg := recipe.ReconcilerConfig{Partitions: recipe.PartitionsConfig{Count: 4}, Failed: func(key string, err error) {
		if key == "" && errors.Is(err, recipe.ErrLost) && errors.Is(err, cluster.ErrCompacted) {
			s.seen.note("gap")
		} else {
			s.t.Errorf("Failed got %q, %v", key, err)
		}
	}}
	node := s.c.Node(id)
	reconciler := must(recipe.NewReconciler(node, controllerPath, appsOn(s.t, node), cfg))(s.t)
	stop = background(s.t, func(ctx context.Context) error {
		return reconciler.Run(ctx, id, func(_ context.Context, a *recipe.Reconciliation[app]) error {
			if !a.Exists && !s.onlyGaps {
				s.seen.note("%s", a.Key)
			}
			return nil
		})
	})
	s.c.Advance(90 * time.Second)
	return stop
}

func (s *gapScenario) apply(ops ...cluster.Op) { must(s.c.Node("a").Apply(s.t.Context(), ops...))(s.t) }

func (s *gapScenario) delete(i int) { s.apply(cluster.Remove(must(tree.ParsePath(appKey(i)))(s.t))) }

func (s *gapScenario) compact() {
	node := s.c.Node("a")
	err := node.CompactHistory(s.t.Context(), must(node.Read(s.t.Context()))(s.t).Revision())
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestReconcilerReportsDeletionsThatTheHistoryLacks(t *testing.T) {
	tier.Long(t)
	for _, test := range []struct {
		name    string
		members int
		// before runs before the start of the last instance.
		before func(s *gapScenario)
		want   []string
	}{
		{"compacted while none runs", 1, func(s *gapScenario) {
			_ = s.start("a")()
			s.delete(0)
			s.compact()
		}, []string{"gap"}},
		{"later deletions get their call", 1, func(s *gapScenario) {
			_ = s.start("a")()
			s.delete(0)
			s.compact()
			s.delete(1)
		}, []string{appKey(1), "gap"}},
		{"parent deleted", 1, func(s *gapScenario) {
			_ = s.start("a")()
			s.apply(cluster.Remove(tree.Path{"tenants"}))
			s.compact()
		}, []string{"gap"}},
		{"too large for the history", 1, func(s *gapScenario) {
			s.onlyGaps = true // a node may still have the change in memory
			for i := range 8 {
				s.apply(cluster.Set(tree.Path{"tenants", "t0", "logo", fmt.Sprint(i)}, strings.Repeat("x", cluster.MinHistoryBytes/2)))
			}
			_ = s.start("a")()
			s.apply(cluster.Remove(tree.Path{"tenants", "t0"}))
		}, []string{"gap"}},
		{"compacted before a crashed owner expires", 3, func(s *gapScenario) {
			s.start("b")
			s.c.Kill("b")
			s.delete(0)
			s.compact()
		}, []string{"gap"}},
		{"compacted after a crashed owner expired", 3, func(s *gapScenario) {
			s.start("b")
			s.c.Kill("b")
			s.delete(0)
			s.c.Advance(time.Minute)
			s.compact()
		}, []string{"gap"}},
		{"reported only once", 1, func(s *gapScenario) {
			_ = s.start("a")()
			s.delete(0)
			s.compact()
			_ = s.start("a")()
			s.seen.want(s.t, "gap")
		}, nil},
		{"first start", 1, func(s *gapScenario) {
			s.delete(0)
			s.compact()
		}, nil},
		{"first start after the path was removed", 1, func(s *gapScenario) {
			_ = s.start("a")()
			s.apply(cluster.Remove(controllerPath))
			s.delete(0)
			s.compact()
		}, nil},
		{"entries only updated", 1, func(s *gapScenario) {
			_ = s.start("a")()
			s.apply(appsOn(s.t, s.c.Node("a")).Ref(appKey(0)).PutOps(app{Spec: 2})...)
			s.compact()
		}, nil},
		{"takeover", 1, func(s *gapScenario) {
			stop := s.start("a")
			s.delete(0)
			s.c.Advance(90 * time.Second)
			s.seen.want(s.t, appKey(0))
			s.compact()
			_ = stop()
		}, nil},
		{"takeover after a crash in a quiet cluster", 3, func(s *gapScenario) {
			s.start("b")
			s.delete(0)
			s.c.Advance(30 * time.Second)
			s.seen.want(s.t, appKey(0))
			s.compact()
			s.c.Kill("b")
		}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			onBoth(t, test.members, func(t *testing.T, c *testCluster) {
				s := &gapScenario{t: t, c: c}
				putApps(t, c.Node("a"), 6)
				test.before(s)
				s.start("a")
				s.seen.mu.Lock()
				slices.Sort(s.seen.seen)
				s.seen.mu.Unlock()
				s.seen.want(t, slices.Sorted(slices.Values(test.want))...)
			}, func(cfg *cluster.Config) { cfg.HistoryBytes = cluster.MinHistoryBytes })
		})
	}
}

func TestTakeoverInAQuietClusterReportsNoGap(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		s := &gapScenario{t: t, c: c}
		stop := s.start("a")
		putApps(t, c.Node("a"), 6)
		c.Advance(5 * time.Minute) // all changes expire
		_ = stop()
		restartAll(t, c)
		s.start("a")
		s.seen.want(t)
	}, shortHistory, func(cfg *cluster.Config) { cfg.HistoryAge = 2 * time.Minute })
}

func TestReconcilerStartsAtAFullQuota(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		s := &gapScenario{t: t, c: c}
		putApps(t, c.Node("a"), 1)
		s.apply(cluster.Put(tree.Path{"controllers", "other"}, 1), cluster.SetQuota(tree.Path{"controllers"}, cluster.Quota{Items: 2}))
		s.start("a")
		s.delete(0)
		c.Advance(time.Second)
		s.seen.want(t, appKey(0))
	})
}
