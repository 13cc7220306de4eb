package records

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
)

// While one node restarts, the other two put one tenant, update another, and add orders to both.
func TestRecordsLoseNothingThroughoutAnUpgrade(t *testing.T) {
	atLevel(t, protocol.KeepLevel-1, func(a tenant, v *testcluster.Virtual) {
		v.DelayAll(2 * time.Millisecond)
		scenarios.Must(a.orgs.Put(a.ctx, "updated", org{}))
		var orders, updates atomic.Int64
		for _, upgraded := range []string{"a", "b", "c"} {
			v.LeadBy(v.OtherThan(upgraded)) // a lost leader would make outcomes unknown
			var writers sync.WaitGroup
			var stop atomic.Bool
			repeat := func(write func(i int)) {
				writers.Go(func() {
					for i := 0; !stop.Load(); i++ {
						write(i)
						time.Sleep(300 * time.Millisecond)
					}
				})
			}
			for id, node := range v.Nodes {
				if id == upgraded {
					continue
				}
				orgs := tenantOn(a.t, node).orgs
				repeat(func(i int) { scenarios.Must(orgs.Put(a.ctx, "acme", org{Name: fmt.Sprint(id, i)})) })
				repeat(func(int) {
					scenarios.Must(orgs.Update(a.ctx, "updated", rename))
					updates.Add(1)
				})
				repeat(func(i int) {
					collection := fmt.Sprint("orders-", upgraded, i/4) // a new collection is the one that a stale node misses
					scenarios.MustApply(a.t, node, cluster.Create(acmePath.Child(collection), 1), cluster.Create(tenantsPath.Child("updated", collection), 1))
					orders.Add(1)
				})
			}
			v.Upgrade(upgraded)
			time.Sleep(time.Second)
			if upgraded == "c" {
				v.MustBeAt(uint64(protocol.KnownLevel))
			}
			stop.Store(true)
			writers.Wait()
		}
		for id, node := range v.Nodes {
			state := scenarios.Must(node.Read(a.ctx))
			for _, key := range []string{"acme", "updated"} {
				record, _ := state.Get(tenantsPath.Child(key))
				stored := record.Count() - record.Len()
				if stored != int(orders.Load()) {
					a.t.Errorf("on %s, %s has %d of %d orders", id, key, stored, orders.Load())
				}
			}
			name := scenarios.Must(tenantOn(a.t, node).orgs.Get("updated")).Value.Name
			if name != strings.Repeat("x", int(updates.Load())) {
				a.t.Errorf("%s has %d of %d updates", id, len(name), updates.Load())
			}
		}
	})
}
