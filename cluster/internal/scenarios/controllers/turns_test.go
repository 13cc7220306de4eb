package controllers

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const (
	slowCall   = 500 * time.Millisecond
	urgentSpec = 2
)

var settingPath = tree.Path{"setting"}

// importApps writes n apps in batches.
func importApps(t *testing.T, node *cluster.Node, n, spec int, key func(int) string) {
	var ops []cluster.Op
	for entries, i := nestedApps(node), 0; i < n; i++ {
		if ops = append(ops, entries.Ref(key(i)).PutOps(app{Spec: spec})...); len(ops) >= 1000 || i == n-1 {
			scenarios.MustApply(t, node, ops...)
			ops = nil
		}
	}
}

func ofTenant(name string) func(int) string {
	return func(i int) string { return fmt.Sprintf("tenants.%s.apps.n%d", name, i) }
}

// expectWithin waits until a counter has reached want.
func expectWithin(t *testing.T, limit time.Duration, what string, counter *atomic.Int64, want int) {
	t.Helper()
	began := time.Now()
	for counter.Load() < int64(want) {
		if time.Since(began) >= limit {
			t.Fatalf("%s: %d of %d after %v", what, counter.Load(), want, limit)
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Logf("%s: %v", what, time.Since(began))
}

// slowController counts its calls as they begin.
type slowController struct{ calls, urgent atomic.Int64 }

func (s *slowController) reconcile(_ context.Context, entry *reconciliation) error {
	if s.calls.Add(1); entry.Value.Spec == urgentSpec {
		s.urgent.Add(1)
	}
	entry.DependOn(settingPath)
	time.Sleep(slowCall)
	return nil
}

func TestTakeoverServesWhatChangedDuringARestart(t *testing.T) {
	n := tier.Pick(600, 20_000)
	for name, stride := range map[string]int{"in one tenant": 1, "in many tenants": n / 30} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, s := c.Node("a"), new(slowController)
				key := func(i int) string { return ofTenant(fmt.Sprint("t", i/30))(i) }
				importApps(t, node, n, 1, key)
				stop := reconcileWith(t, node, "a", recipe.ReconcilerConfig{}, s.reconcile)
				c.Advance(2 * time.Second)
				stop()
				importApps(t, node, 30, urgentSpec, func(i int) string { return key(i * stride) })
				c.Advance(3 * time.Second)
				defer reconcileWith(t, node, "a", recipe.ReconcilerConfig{}, s.reconcile)()
				expectWithin(t, 4*time.Second, "the changed apps", &s.urgent, 30)
				c.Advance(6 * time.Second)
				expectMetric(t, node, "waiting_entries", float64(n-350), float64(n-100))
				expectMetric(t, node, "oldest_age_seconds", 6, 10)
			})
		})
	}
}

func TestNewAppWaitsForNoBacklog(t *testing.T) {
	n := tier.Pick(400, 5000)
	for _, backlog := range []string{"dependents", "import", "takeover"} {
		t.Run(backlog, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, s := c.Node("a"), new(slowController)
				if backlog == "takeover" { // the import is newer than the app
					importApps(t, node, 1, urgentSpec, ofTenant("small"))
					importApps(t, node, n, 1, ofTenant("large"))
				}
				defer reconcileWith(t, node, "a", recipe.ReconcilerConfig{}, s.reconcile)()
				if backlog != "takeover" {
					c.Advance(2 * time.Second)
					importApps(t, node, n, 1, ofTenant("large"))
					key := ofTenant("small")
					if backlog == "dependents" {
						expectWithin(t, time.Hour, "the import", &s.calls, n)
						c.Advance(time.Second)
						scenarios.MustApply(t, node, cluster.Put(settingPath, 1))
						key = func(int) string { return ofTenant("large")(n) }
					}
					c.Advance(100 * time.Millisecond)
					importApps(t, node, 1, urgentSpec, key)
				} else {
					expectWithin(t, time.Minute, "the first call", &s.calls, 1)
				}
				expectWithin(t, slowCall+50*time.Millisecond, "the new app", &s.urgent, 1)
				c.Advance(6 * time.Second)
				expectMetric(t, node, "waiting_entries", float64(n-250), float64(n))
			})
		})
	}
}

func TestSlowCallsOfAnotherCauseLeaveWorkersForChanges(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		putApps(t, node, 100, 1)
		var urgent atomic.Int64
		defer reconcile(t, node, "a", func(_ context.Context, entry *reconciliation) error {
			if entry.Value.Spec == urgentSpec {
				urgent.Add(1)
			} else {
				time.Sleep(10 * time.Second)
			}
			return nil
		})()
		c.Advance(5 * time.Second)
		importApps(t, node, 100, urgentSpec, ofTenant("quick"))
		expectWithin(t, 7*time.Second, "the quick calls", &urgent, 100)
	})
}

func TestHungCallDoesNotUseUpTheShareOfItsCause(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, s, cfg := c.Node("a"), new(slowController), quickConfig()
		cfg.Workers = 2
		putApps(t, node, 2, 1)
		defer reconcileWith(t, node, "a", cfg, func(ctx context.Context, entry *reconciliation) error {
			if entry.After(0); entry.Value.Spec == badSpec {
				<-entry.Stopping()
			}
			return s.reconcile(ctx, entry)
		})()
		c.Advance(2 * time.Second)
		importApps(t, node, 1, badSpec, ofTenant("hung"))
		c.Advance(70 * time.Second)
		importApps(t, node, 1, urgentSpec, ofTenant("new"))
		expectWithin(t, 2*slowCall, "the new app", &s.urgent, 1)
	})
}

func TestRetriesAgainstARateLimitComeInNoWaves(t *testing.T) {
	n, rate := tier.Pick(200, 2000), tier.Pick(5.0, 50.0)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		importApps(t, node, n, 1, nestedApps(node).key)
		var calls, admitted atomic.Int64
		var mu sync.Mutex
		tokens, last := rate, time.Now()
		defer reconcile(t, node, "a", func(context.Context, *reconciliation) error {
			mu.Lock()
			defer mu.Unlock()
			calls.Add(1)
			if tokens, last = min(tokens+rate*time.Since(last).Seconds(), rate), time.Now(); tokens < 1 {
				return errRefused
			}
			tokens--
			admitted.Add(1)
			return nil
		})()
		expectWithin(t, 3*time.Minute, "all apps", &admitted, n)
		t.Log(calls.Load(), "calls")
	})
}

func TestRequestsAndRetriesDoNotWaitForABacklogThatTheirEntriesJoin(t *testing.T) {
	const n, pollers = 100, 3
	for name, result := range map[string]error{"After": nil, "retry": errRefused} {
		for when, delay := range map[string]time.Duration{"during": slowCall / 2, "after": slowCall + 25*time.Millisecond} {
			t.Run(name+"/"+when+" the call", func(t *testing.T) {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					node, s, cfg := c.Node("a"), new(slowController), quickConfig()
					cfg.Workers = 4
					importApps(t, node, n, 1, ofTenant("large"))
					var seen sync.Map
					defer reconcileWith(t, node, "a", cfg, func(ctx context.Context, entry *reconciliation) error {
						if _ = s.reconcile(ctx, entry); entry.Value.Spec != urgentSpec {
							entry.After(time.Hour)
						} else if _, again := seen.Swap(entry.Key, true); !again {
							entry.After(100 * time.Millisecond)
							return result
						}
						return nil
					})()
					c.Advance(15 * time.Second)
					importApps(t, node, pollers, urgentSpec, ofTenant("large"))
					time.Sleep(delay)
					scenarios.MustApply(t, node, cluster.Put(settingPath, 1))
					expectWithin(t, 2*time.Second, "the second calls", &s.urgent, 2*pollers)
					c.Advance(20 * time.Second)
					if got := s.calls.Load(); got != 2*n+pollers {
						t.Errorf("%d calls, want %d: one call serves both causes", got, 2*n+pollers)
					}
				})
			})
		}
	}
}

func TestEntryThatIsDueForTwoCausesCountsOnce(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		putApps(t, node, 40, 1)
		defer reconcile(t, node, "a", func(_ context.Context, entry *reconciliation) error {
			if entry.After(3 * time.Second); entry.Value.Spec == badSpec {
				<-entry.Stopping()
			}
			return nil
		})()
		c.Advance(2 * time.Second)
		putApps(t, node, 40, badSpec)
		c.Advance(10 * time.Second)
		expectMetric(t, node, "waiting_entries", 24, 24) // 16 are in a call
	})
}
