package records

import (
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type reconciliation = recipe.Reconciliation[org]

// reconcile runs a reconciler of the tenants until ctx is done.
func (a tenant) reconcile(ctx context.Context, call func(context.Context, *reconciliation)) {
	reconciler := scenarios.Must(recipe.NewReconciler(a.node, tree.Path{"controller"}, a.orgs, recipe.ReconcilerConfig{Partitions: recipe.PartitionsConfig{Count: 1}}))
	_ = reconciler.Run(ctx, "a", func(ctx context.Context, entry *reconciliation) error { // it returns only the error of ctx
		call(ctx, entry)
		return nil
	})
}

func TestReconcilerUpdateIgnoresOrdersButMissesNoChange(t *testing.T) {
	tier.Long(t)
	addOrder := func(tx *cluster.Tx) error { return tx.Put(ordersPath.Child("own"), 1) }
	for name, c := range map[string]struct {
		// meanwhile is written by another writer during the Update.
		meanwhile     []cluster.Op
		before, after bool // the call also adds an order by Transact
		runs, calls   int
	}{
		"no other write":           {nil, false, false, 1, 1},
		"an order":                 {[]cluster.Op{cluster.Put(ordersPath.Child("new"), 1)}, false, false, 1, 2},
		"a deleted collection":     {[]cluster.Op{cluster.Delete(ordersPath)}, false, false, 1, 2},
		"a field":                  {[]cluster.Op{cluster.Put(acmePath.Child("name"), "b")}, false, false, 2, 2},
		"an earlier Transact":      {nil, true, false, 1, 1},
		"a later Transact":         {nil, false, true, 1, 1},
		"an order, and a Transact": {[]cluster.Op{cluster.Put(ordersPath.Child("new"), 1)}, false, true, 1, 2},
	} {
		atLevel(t, protocol.KeepLevel, func(a tenant, v *testcluster.Virtual) {
			a.store(`{"name":"a","orders":{"o1":1}}`)
			runs, calls := 0, 0
			a.reconcile(testcluster.Within(v.T, 20*time.Second), func(ctx context.Context, entry *reconciliation) {
				calls++
				if calls > 1 {
					return
				}
				if c.before {
					scenarios.Must(entry.Transact(ctx, addOrder))
				}
				scenarios.Must(entry.Update(ctx, func(o org) (org, error) {
					runs++
					if runs == 1 && c.meanwhile != nil {
						scenarios.MustApply(a.t, a.node, c.meanwhile...)
					}
					return rename(o)
				}))
				if c.after {
					scenarios.Must(entry.Transact(ctx, addOrder))
				}
			})
			if runs != c.runs || calls != c.calls {
				a.t.Errorf("%s: %d runs of the change and %d calls, want %d and %d", name, runs, calls, c.runs, c.calls)
			}
		})
	}
}

func BenchmarkReconcilerUpdateBesideOrders(b *testing.B) {
	a := tenantOn(b, scenarios.OpenReal(b, 1, nil)[0])
	a.addOrders(50_000)
	ctx, cancel := context.WithCancel(a.ctx)
	entries, stopped := make(chan *reconciliation), make(chan struct{})
	go func() {
		defer close(stopped)
		a.reconcile(ctx, func(ctx context.Context, entry *reconciliation) {
			select {
			case entries <- entry:
				<-ctx.Done()
			case <-ctx.Done():
			}
		})
	}()
	entry := <-entries
	b.ReportAllocs()
	for b.Loop() {
		scenarios.Must(entry.Update(ctx, toggle))
	}
	cancel()
	<-stopped
}
