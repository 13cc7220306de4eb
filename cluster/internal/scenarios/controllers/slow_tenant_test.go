package controllers

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
)

const (
	callTimeout = 30 * time.Second
	quickCall   = 100 * time.Millisecond
)

// timeOutOnBadSpec lets the calls for badSpec time out. It counts the others for urgentSpec as they end.
func timeOutOnBadSpec(urgent *atomic.Int64) func(context.Context, *reconciliation) error {
	return func(ctx context.Context, entry *reconciliation) error {
		if entry.Value.Spec == badSpec {
			select {
			case <-ctx.Done():
			case <-entry.Stopping():
			}
			return errRefused
		}
		time.Sleep(quickCall)
		if entry.Value.Spec == urgentSpec {
			urgent.Add(1)
		}
		return nil
	}
}

// ofTenants spreads apps evenly over n tenants.
func ofTenants(prefix string, n int) func(int) string {
	return func(i int) string { return ofTenant(fmt.Sprint(prefix, i%n))(i) }
}

func TestTenantWhoseCallsTimeOutDelaysAnotherByOneTimeout(t *testing.T) {
	tier.Long(t)
	const n = 200
	for _, test := range []struct{ workers, slowTenants int }{{16, 1}, {16, 7}, {4, 1}} {
		for _, order := range []string{"changes", "changes during retries", "takeover, slow is newer", "takeover, slow is older"} {
			t.Run(fmt.Sprintf("%s/%d workers/%d slow", order, test.workers, test.slowTenants), func(t *testing.T) {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					node, cfg := c.Node("a"), quickConfig()
					cfg.Workers, cfg.Timeout = test.workers, callTimeout
					var done atomic.Int64
					addSlow := func() { importApps(t, node, n, badSpec, ofTenants("slow", test.slowTenants)) }
					addQuick := func() { importApps(t, node, n, urgentSpec, ofTenant("quick")) }
					switch order {
					case "takeover, slow is newer":
						addQuick()
						addSlow()
					case "takeover, slow is older":
						addSlow()
						addQuick()
					}
					defer reconcileWith(t, node, "a", cfg, timeOutOnBadSpec(&done))()
					if strings.HasPrefix(order, "changes") {
						c.Advance(2 * time.Second)
						addSlow()
						c.Advance(time.Second)
						if order == "changes during retries" {
							c.Advance(2 * callTimeout)
						}
						addQuick()
					}
					// After one timeout, the quick tenant has at least one worker.
					expectWithin(t, callTimeout+n*quickCall+time.Second, "the quick tenant", &done, n)
				})
			})
		}
	}
}

func TestTenantWhoseCallsTimeOutKeepsItsShare(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, cfg := c.Node("a"), quickConfig()
		cfg.Timeout = 2 * time.Second
		var slowApps atomic.Int64
		var seen sync.Map
		call := timeOutOnBadSpec(new(atomic.Int64))
		defer reconcileWith(t, node, "a", cfg, func(ctx context.Context, entry *reconciliation) error {
			// Retries have their own share of the workers, so only first calls count.
			if _, again := seen.Swap(entry.Key, true); !again && entry.Value.Spec == badSpec {
				slowApps.Add(1)
			}
			return call(ctx, entry)
		})()
		c.Advance(2 * time.Second)
		importApps(t, node, 1500, 1, ofTenants("quick", 30)) // over 9 s of work
		importApps(t, node, 20, badSpec, ofTenant("slow"))
		expectWithin(t, 3*cfg.Timeout, "the slow tenant's apps", &slowApps, 3)
	})
}

// A tenant's running calls of one cause must not count against its calls of another.
func TestChangesOfATenantWithSlowRetriesWaitForNoBacklog(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, cfg := c.Node("a"), quickConfig()
		cfg.Timeout = callTimeout
		var done atomic.Int64
		defer reconcileWith(t, node, "a", cfg, timeOutOnBadSpec(&done))()
		c.Advance(2 * time.Second)
		importApps(t, node, 3, badSpec, ofTenant("slow"))
		c.Advance(callTimeout + time.Second)
		importApps(t, node, 600, 1, ofTenants("quick", 30))
		importApps(t, node, 1, urgentSpec, func(int) string { return ofTenant("slow")(3) })
		expectWithin(t, 5*quickCall, "the new app", &done, 1)
	})
}

func TestChangesOfOneTenantGetHalfOfTheWorkersBesideABacklogOfMany(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const n, changed = 300, 40
		node, s := c.Node("a"), new(slowController)
		importApps(t, node, n, 1, ofTenants("t", 30))
		defer reconcile(t, node, "a", s.reconcile)()
		expectWithin(t, time.Minute, "the takeover", &s.calls, n)
		c.Advance(time.Second)
		scenarios.MustApply(t, node, cluster.Put(settingPath, 1))
		c.Advance(100 * time.Millisecond)
		importApps(t, node, changed, urgentSpec, ofTenant("changed"))
		expectWithin(t, (changed/8+1)*slowCall, "the changed apps", &s.urgent, changed)
	})
}

func TestHungCallHoldsUpItsOwnTenantForAMinuteAtMost(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, cfg := c.Node("a"), quickConfig()
		cfg.Workers = 2
		var done atomic.Int64
		defer reconcileWith(t, node, "a", cfg, timeOutOnBadSpec(&done))()
		c.Advance(2 * time.Second)
		importApps(t, node, 1, badSpec, ofTenant("hung"))
		importApps(t, node, 1000, 1, ofTenants("quick", 5)) // 100 s of work for the other worker
		importApps(t, node, 1, urgentSpec, func(int) string { return ofTenant("hung")(1) })
		expectWithin(t, 66*time.Second, "the new app", &done, 1)
	})
}
