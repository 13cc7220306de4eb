package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// cleaners starts reconcilers with the default partitions, and records what happens to deleted entries.
type cleaners struct {
	t *testing.T
	c *testCluster
	// count is the Count of the next instance.
	count int

	mu sync.Mutex
	// cleaned has the deleted entries whose call has succeeded, and dropped counts those that were reported with ErrLost.
	cleaned map[string]bool
	dropped int
}

var droppedCount = regexp.MustCompile(`(\d+) deleted entries`)

const cleanerApps = 30

func newCleaners(t *testing.T, c *testCluster) *cleaners {
	putApps(t, c.Node("a"), cleanerApps)
	return &cleaners{t: t, c: c, count: 6, cleaned: make(map[string]bool)}
}

// start runs an instance on a node. Its calls for deleted entries return result.
func (s *cleaners) start(id string, result error) (stop func() error) {
	cfg := recipe.ReconcilerConfig{Partitions: recipe.PartitionsConfig{Count: s.count}, Failed: func(key string, err error) {
		if key == "" && errors.Is(err, recipe.ErrLost) {
			n, _ := strconv.Atoi(droppedCount.FindStringSubmatch(err.Error())[1])
			s.mu.Lock()
			defer s.mu.Unlock()
			s.dropped += n
		}
	}}
	node := s.c.Node(id)
	reconciler := must(recipe.NewReconciler(node, controllerPath, appsOn(s.t, node), cfg))(s.t)
	return background(s.t, func(ctx context.Context) error {
		return reconciler.Run(ctx, id, func(_ context.Context, a *recipe.Reconciliation[app]) error {
			if a.Exists {
				return nil
			}
			if result == nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.cleaned[a.Key] = true
			}
			return result
		})
	})
}

func (s *cleaners) deleteAll() { must(s.c.Node("a").Delete(s.t.Context(), tree.Path{"tenants"}))(s.t) }

// expect waits for any takeover, and checks how many entries have been cleaned and reported since its last call.
func (s *cleaners) expect(cleaned, dropped int) {
	s.t.Helper()
	s.c.Advance(40 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.cleaned) != cleaned || s.dropped != dropped {
		s.t.Errorf("%d deletions had their call and %d were reported, want %d and %d", len(s.cleaned), s.dropped, cleaned, dropped)
	}
	clear(s.cleaned)
	s.dropped = 0
}

var errCleanup = errors.New("the cleanup has failed")

func TestDeletionWithoutAnOwnerGetsItsCall(t *testing.T) {
	for name, count := range map[string]int{"the same count": 6, "a higher count": 64, "a lower count": 2} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				s := newCleaners(t, c)
				stop := s.start("a", nil)
				c.Advance(2 * time.Minute)
				_ = stop()
				s.deleteAll()
				c.Advance(5 * time.Minute)
				s.count = count
				defer s.start("a", nil)()
				s.expect(cleanerApps, 0)
			})
		})
	}
}

func TestDeletionAfterItsOwnerCrashedGetsItsCall(t *testing.T) {
	tier.Long(t)
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		s := newCleaners(t, c)
		defer s.start("a", nil)()
		defer s.start("b", nil)()
		c.Advance(2 * time.Minute)
		c.Kill("b")
		c.Advance(5 * time.Second)
		s.deleteAll()
		s.expect(cleanerApps, 0)
	})
}

func TestDeletionFollowsItsPartition(t *testing.T) {
	tier.Long(t)
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		s := newCleaners(t, c)
		stop := s.start("a", errCleanup)
		c.Advance(2 * time.Minute)
		s.deleteAll()
		// The second instance does not stay for long enough to count, although the deletions are 100 s old by then.
		c.Advance(50 * time.Second)
		_ = stop()
		stop = s.start("b", errCleanup)
		c.Advance(50 * time.Second)
		_ = stop()
		c.Restart("c")
		defer s.start("c", nil)()
		s.expect(cleanerApps, 0)
	})
}

func TestDeletionGetsItsCallAfterALeaseIsResumed(t *testing.T) {
	tier.Long(t)
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		s := newCleaners(t, c)
		id := c.Followers()[0]
		defer s.start(id, nil)()
		c.Advance(2 * time.Minute)
		must(c.Node("a").Delete(t.Context(), tree.Path{"tenants", "t0"}))(t)
		s.expect(10, 0)
		c.Advance(2 * time.Minute)
		// The instance misses a deletion, and then the cluster loses its quorum before it can expire the lease.
		leader := c.Leader()
		c.Partition(id)
		must(c.Node(leader).Delete(t.Context(), tree.Path{"tenants"}))(t)
		c.Kill(leader)
		c.Advance(20 * time.Second)
		c.Heal()
		s.expect(cleanerApps-10, 0)
	})
}

func TestOldDeletionThatLosesItsOwnerIsReported(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		s := newCleaners(t, c)
		stop := s.start("a", errCleanup)
		c.Advance(time.Second)
		s.deleteAll()
		c.Advance(2 * time.Minute)
		_ = stop()
		s.expect(0, cleanerApps)
	})
}

func TestDeletionThatOutlivesItsOwnerGetsACallOrAReport(t *testing.T) {
	for name, test := range map[string]struct {
		result error
		// age is that of the deletions at the crash.
		age              time.Duration
		cleaned, dropped int
	}{
		"recent":              {errCleanup, 45 * time.Second, cleanerApps, 0},
		"almost a minute old": {errCleanup, 58 * time.Second, cleanerApps, cleanerApps},
		"failing":             {errCleanup, 2 * time.Minute, 0, cleanerApps},
		"postponed":           {recipe.Postpone(time.Hour), 2 * time.Minute, 0, cleanerApps},
		"given up":            {recipe.GiveUp(errCleanup), 2 * time.Minute, 0, 0},
		"done":                {nil, 2 * time.Minute, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				s := newCleaners(t, c)
				stop := s.start("a", test.result)
				c.Advance(time.Second)
				s.deleteAll()
				for range test.age / time.Second {
					c.Advance(time.Second)
					must(c.Node("a").Apply(t.Context(), cluster.Add(tree.Path{"other"}, 1)))(t) // a takeover reads back further in a quiet cluster
				}
				c.Kill("a")
				_ = stop()
				clear(s.cleaned)
				s.dropped = 0 // a crashed process reports nothing
				c.Restart("a")
				defer s.start("a", nil)()
				s.expect(test.cleaned, test.dropped)
			})
		})
	}
}

func TestTakeoverRepeatsNoOldDeletion(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		s := newCleaners(t, c)
		node := c.Node("a")
		must(node.Apply(t.Context(), cluster.Delete(tree.Path{"tenants", "t0"})))(t)
		stop := s.start("a", nil)
		s.expect(0, 0) // no reconciler was running at that deletion
		s.deleteAll()
		s.expect(cleanerApps-10, 0)
		c.Advance(time.Minute)
		_ = stop()
		defer s.start("a", nil)()
		s.expect(0, 0)
	})
}

func TestSlowFailedDoesNotDelayAStopForEachDeletion(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node := c.Node("a")
		putApps(t, node, 600)
		cfg := recipe.ReconcilerConfig{Failed: func(string, error) { time.Sleep(100 * time.Millisecond) }}
		controller := startController(t, node, "a", cfg, func(_ context.Context, a *recipe.Reconciliation[app]) error {
			if !a.Exists {
				a.After(time.Hour)
			}
			return nil
		})
		c.Advance(time.Second)
		must(node.Delete(t.Context(), tree.Path{"tenants"}))(t)
		c.Advance(2 * time.Minute)
		began := time.Now()
		controller.stop()
		took := time.Since(began)
		if took > time.Second {
			t.Errorf("Run returns after %v, and keeps its partitions for that long", took)
		}
	})
}

func TestPartitionsThatArriveOneByOneShareReadsOfTheHistory(t *testing.T) {
	tier.Long(t)
	allocated := func(work func()) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		work()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		const entries = 200
		node := c.Node("a")
		var calls atomic.Int64
		start := func(name string) (stop func() error) {
			cfg := recipe.ReconcilerConfig{Workers: entries, Partitions: recipe.PartitionsConfig{Count: 128}}
			reconciler := must(recipe.NewReconciler(node, controllerPath, appsOn(t, node), cfg))(t)
			return background(t, func(ctx context.Context) error {
				return reconciler.Run(ctx, name, func(_ context.Context, a *recipe.Reconciliation[app]) error {
					// Each partition moves when its own calls have returned.
					time.Sleep(2*time.Second + time.Duration(calls.Add(1)%entries)*10*time.Millisecond)
					a.After(0)
					return nil
				})
			})
		}
		defer start("a")()
		c.Advance(2 * time.Minute)
		writes := allocated(func() {
			for i := range 2000 {
				must(node.Apply(t.Context(), appsOn(t, node).Ref(appKey(i%entries)).PutOps(app{Spec: i})...))(t)
			}
		})
		takeover := allocated(func() {
			start("b")
			c.Advance(15 * time.Second)
		})
		if takeover > 5*writes {
			t.Errorf("the takeover allocates %d bytes to read changes that took %d to write", takeover, writes)
		}
	})
}

// A TTL pauses while the cluster is down, so the owner's claims end long after its crash.
func TestDeletionJustBeforeAnOutageGetsItsCall(t *testing.T) {
	tier.Long(t)
	for _, nodes := range []int{1, 3} {
		// The crash comes at different times after the last refresh of the lease.
		for offset := time.Duration(0); offset < 5*time.Second; offset += tier.Pick[time.Duration](1400, 200) * time.Millisecond {
			t.Run(fmt.Sprint(nodes, " nodes after ", offset), func(t *testing.T) {
				onMembers(t, nodes, func(t *testing.T, c *testCluster) {
					s := newCleaners(t, c)
					stop := s.start("a", errCleanup)
					c.Advance(2*time.Minute + offset)
					s.deleteAll()
					ids := c.IDs()
					for _, id := range ids {
						c.Kill(id)
					}
					_ = stop()
					s.dropped = 0 // a crashed process reports nothing
					time.Sleep(5 * time.Minute)
					for _, id := range ids {
						c.Restart(id)
					}
					defer s.start("a", nil)()
					s.expect(cleanerApps, 0)
				})
			})
		}
	}
}
