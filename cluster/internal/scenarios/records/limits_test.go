package records

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestRecordOfAFullClusterCanShrinkButNotGrow(t *testing.T) {
	testcluster.Run(t, 1, func(cfg *cluster.Config) { cfg.MemoryBudget = 64 << 20 }, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		a := tenantOn(t, v.Nodes["a"])
		a.addOrders(1000)
		named := func(bytes int) org { return org{Name: strings.Repeat("x", bytes)} }
		scenarios.Must(a.Put(a.ctx, named(5000)))
		for size := 1 << 20; size > 100; {
			_, err := a.node.Apply(a.ctx, cluster.Create(tree.Path{"fill"}, make([]byte, size)))
			if err != nil {
				size /= 4
			}
		}
		for name, write := range map[string]func(org) (uint64, error){
			"Put":    func(o org) (uint64, error) { return a.Put(a.ctx, o) },
			"Update": func(o org) (uint64, error) { return a.Update(a.ctx, func(org) (org, error) { return o, nil }) },
		} {
			_, err := write(named(20_000)) // far less than the orders take
			if !errors.Is(err, cluster.ErrQuota) {
				t.Errorf("%s of a larger record: got %v, want ErrQuota", name, err)
			}
			_, err = write(named(len(scenarios.Must(a.Get()).Value.Name) - 1000))
			if err != nil {
				t.Errorf("%s of a smaller record: %v", name, err)
			}
		}
		scenarios.Must(a.Overwrite(a.ctx, named(20_000)))
	})
}

func TestCompetingCallersOfOneRecordAllFinish(t *testing.T) {
	atBothLevels(t, func(a tenant, v *testcluster.Virtual) {
		const callers = 20
		a.store(`{"name":"","orders":{"o1":1}}`)
		v.DelayAll(2 * time.Millisecond)
		ctx := testcluster.Within(v.T, time.Minute)
		var writers sync.WaitGroup
		for _, node := range v.Nodes {
			b := tenantOn(a.t, node)
			for i := range callers {
				writers.Go(func() { scenarios.Must(b.Update(ctx, rename)) })
				writers.Go(b.addOrder)
				writers.Go(func() {
					var labels map[string]int // every other Put adds the field, and the rest remove it
					if i%2 == 0 {
						labels = map[string]int{"a": i}
					}
					scenarios.Must(b.orgs.Put(ctx, "other", org{fmt.Sprint(i), labels}))
				})
			}
		}
		writers.Wait()
		orders, _ := scenarios.Must(a.node.Read(ctx)).Get(ordersPath)
		updates := len(scenarios.Must(a.Get()).Value.Name)
		if orders.Len() != 3*callers+1 || updates != 3*callers {
			a.t.Errorf("the record has %d orders and %d updates after %d callers", orders.Len(), updates, 3*callers)
		}
	})
}

func TestTransactionOfManyRecordsTakesOneOperationForEach(t *testing.T) {
	atLevel(t, protocol.KeepLevel, func(a tenant, _ *testcluster.Virtual) {
		const records = protocol.MaxOperations
		all := map[string]any{}
		for i := range records {
			all[fmt.Sprint(i)] = map[string]any{"name": "", "orders": map[string]int{"o1": 1}}
		}
		scenarios.Must(a.node.Set(a.ctx, tenantsPath, all))
		scenarios.Must(a.node.Transact(a.ctx, func(tx *cluster.Tx) (err error) {
			for i := 0; i < records && err == nil; i++ {
				err = a.orgs.Ref(fmt.Sprint(i)).UpdateIn(tx, rename)
			}
			return err
		}))
		last, _ := a.node.Tree().Get(tenantsPath.Child(fmt.Sprint(records - 1)))
		got := last.Value().String()
		if got != `{"name":"x","orders":{"o1":1}}` {
			a.t.Errorf("the last record is %s", got)
		}
	})
}
