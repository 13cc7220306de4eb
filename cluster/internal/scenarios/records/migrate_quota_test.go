package records

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestFullTenantDoesNotStopTheMigrationOfOthers(t *testing.T) {
	const each = 300 // more than a batch
	atLevel(t, protocol.KnownLevel, func(a tenant, _ *testcluster.Virtual) {
		var ops []cluster.Op
		for _, name := range []string{"a", "b", "c", "d"} {
			for i := range each {
				ops = append(ops, cluster.Put(tree.Path{"tenants", name, "teams", fmt.Sprint(i)}, org{Name: "team"}))
			}
		}
		scenarios.MustApply(a.t, a.node, ops...)
		for _, full := range []string{"b", "c"} {
			scenarios.Must(0, a.node.SetQuota(a.ctx, tenantsPath.Child(full), cluster.Quota{Items: 1}))
		}
		before := a.node.Status().AppliedIndex
		result, err := scenarios.Must(cluster.NewGroup[org](a.node, "tenants.*.teams")).Migrate(a.ctx, func(o org) (org, error) {
			o.Labels = map[string]int{"new": 1}
			return o, nil
		})
		quota, ok := errors.AsType[*cluster.QuotaError](err)
		if !ok || !quota.Path.Equal(tenantsPath.Child("b")) || strings.Count(err.Error(), "revision") != 1 {
			a.t.Errorf("got %v, want the quota of tenants.b", err)
		}
		if result.Changed != 2*each {
			a.t.Errorf("%d entries were changed, want those of the two tenants with room", result.Changed)
		}
		writes := a.node.Status().AppliedIndex - before
		if writes > 50 {
			a.t.Errorf("the migration took %d log entries, so it tried each entry of the full tenants", writes)
		}
	})
}

func TestFullTenantDoesNotStopTheContendedEntriesOfOthers(t *testing.T) {
	atLevel(t, protocol.KnownLevel, func(a tenant, _ *testcluster.Virtual) {
		team := func(name string) tree.Path { return tree.Path{"tenants", name, "teams", "t"} }
		scenarios.MustApply(a.t, a.node, cluster.Put(team("a"), org{Name: "a"}), cluster.Put(team("b"), org{Name: "b"}))
		scenarios.Must(0, a.node.SetQuota(a.ctx, tenantsPath.Child("a"), cluster.Quota{Bytes: 1}))
		calls := map[string]int{}
		result, err := scenarios.Must(cluster.NewGroup[org](a.node, "tenants.*.teams")).Migrate(a.ctx, func(o org) (org, error) {
			calls[o.Name]++
			if calls[o.Name] <= 2 { // conflicts in the batch and alone, so that the entry is postponed
				scenarios.MustApply(a.t, a.node, cluster.Delete(team(o.Name)), cluster.Put(team(o.Name), org{Name: o.Name}))
			}
			o.Labels = map[string]int{"new": 1}
			return o, nil
		})
		if !errors.Is(err, cluster.ErrQuota) || result.Changed != 1 || strings.Count(err.Error(), "revision") != 1 {
			a.t.Errorf("got %d changed entries and %v, want 1 and the quota of tenants.a", result.Changed, err)
		}
	})
}
