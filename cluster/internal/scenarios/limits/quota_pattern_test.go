package limits

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mustExceed checks that op is rejected by the quota of the tenant.
func mustExceed(t *testing.T, node *cluster.Node, tenant string, op cluster.Op) {
	t.Helper()
	_, err := node.Apply(t.Context(), op)
	rejected, ok := errors.AsType[*cluster.QuotaError](err)
	if !ok || !rejected.Path.Equal(tree.Path{"tenants", tenant}) {
		t.Fatalf("got %v, want the quota of %s exceeded", err, tenant)
	}
}

func TestPatternLimitsEachOf5000Tenants(t *testing.T) {
	var log bytes.Buffer
	logged := func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) }
	testcluster.Run(t, 1, logged, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node, tenants := testcluster.Within(t, time.Hour), v.Nodes["a"], tree.Path{"tenants"}
		mustSucceed(t, node.SetQuotaPattern(ctx, "tenants.*", cluster.Quota{Items: 4}))
		mustSucceed(t, node.SetQuota(ctx, tenants.Child("big"), cluster.Quota{Items: 100}))
		mustSucceed(t, node.SetQuota(ctx, tenants.Child("*"), cluster.Quota{Items: 2}))
		all := map[string][]int{"big": make([]int, 50)}
		for i := range 5000 {
			all[fmt.Sprint("t", i)] = make([]int, 1)
		}
		all["t4999"], all["t77"] = make([]int, 4), make([]int, 3)
		scenarios.Must(node.Set(ctx, tenants, all))

		check := func(node *cluster.Node) {
			t.Helper()
			mustExceed(t, node, "t4999", cluster.Append(tenants.Child("t4999"), 1))
			mustExceed(t, node, "*", cluster.Set(tenants.Child("*"), make([]int, 3)))
			mustExceed(t, node, "big", cluster.Set(tenants.Child("big"), make([]int, 101)))
			mustExceed(t, node, "new", cluster.Set(nil, map[string]any{"tenants": map[string]any{"new": make([]int, 5)}}))
			patterns := node.QuotaPatterns()
			if len(patterns) != 1 || patterns[0].Pattern != "tenants.*" || patterns[0].Matches != 5000 || len(patterns[0].Fullest) != 10 || len(node.Quotas()) != 2 {
				t.Fatalf("%+v, %+v", patterns, node.Quotas())
			}
			for i, tenant := range []string{"t4999", "t77", "t0"} {
				use := patterns[0].Fullest[i]
				if !use.Path.Equal(tenants.Child(tenant)) || use.Usage != node.QuotaAt(use.Path).Usage || use.Quota != node.QuotaAt(use.Path).Quota {
					t.Errorf("place %d has %+v, want %s", i, use, tenant)
				}
			}
			taken, _ := scenarios.Measured(t, node, "gstate_quota_taken_ratio", "")
			if taken != 1 {
				t.Errorf("the fullest quota is %v full", taken)
			}
		}
		check(node)
		time.Sleep(time.Minute)
		v.Stop("a")
		if strings.Count(log.String(), "quota is nearly full: path=tenants.t4999") != 1 {
			t.Errorf("no single warning in %s", &log)
		}
		v.Start("a")
		node = v.Nodes["a"]
		scenarios.Must(node.Read(ctx))
		check(node)

		var file bytes.Buffer
		scenarios.Must(node.Backup(ctx, &file))
		mustSucceed(t, node.SetQuotaPattern(ctx, "tenants.*", cluster.Quota{}))
		scenarios.Must(node.Set(ctx, tenants.Child("t1"), make([]int, 9)))
		scenarios.Must(node.Restore(ctx, scenarios.Must(cluster.ReadBackup(&file)), nil))
		check(node)
	})
}

func TestRevertObeysAPattern(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node, acme := testcluster.Within(t, time.Hour), v.Nodes["a"], tree.Path{"tenants", "acme"}
		large := scenarios.Must(node.Set(ctx, acme, make([]int, 5)))
		scenarios.Must(node.Set(ctx, acme, make([]int, 1)))
		mustSucceed(t, node.SetQuotaPattern(ctx, "tenants.*", cluster.Quota{Items: 4}))
		_, err := node.Revert(ctx, acme[:1], large)
		if !errors.Is(err, cluster.ErrQuota) {
			t.Errorf("got %v", err)
		}
	})
}

func TestLocksAndConsumersWorkAtAFullTenant(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node, acme := testcluster.Within(t, time.Hour), v.Nodes["b"], tree.Path{"tenants", "acme"}
		mustSucceed(t, node.SetQuotaPattern(ctx, "tenants.*", cluster.Quota{Items: 30}))
		queue := scenarios.Must(recipe.NewQueue(node, acme.Child("jobs"), recipe.QueueConfig{}))
		tasks := 0
		for ; ; tasks++ {
			_, err := queue.Put(ctx, tasks)
			if errors.Is(err, cluster.ErrQuota) {
				break
			}
			if err != nil || tasks > 30 {
				t.Fatalf("task %d: %v", tasks, err)
			}
		}
		held := scenarios.Must(scenarios.Must(recipe.NewMutex(node, acme.Child("lock"), time.Hour)).TryLock(ctx))
		if node.QuotaAt(acme).Share() <= 1 || tasks == 0 {
			t.Errorf("the lock needed no room: %+v with %d tasks", node.QuotaAt(acme), tasks)
		}
		mustExceed(t, node, "acme", cluster.Set(acme.Child("more"), 1))
		scenarios.Must(node.Set(ctx, tree.Path{"tenants", "other", "more"}, 1))
		for range tasks {
			mustSucceed(t, scenarios.Must(queue.Take(ctx)).Ack(ctx))
		}
		mustSucceed(t, held.Unlock(ctx))
		scenarios.Must(queue.Put(ctx, "again"))
		v.Converged()
	})
}

func TestPatternFailsBelowLevel10(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		mustSucceed(t, v.Nodes["a"].SetQuotaPattern(ctx, "tenants.*", cluster.Quota{Items: 1}))
		var file bytes.Buffer
		scenarios.Must(v.Nodes["a"].Backup(ctx, &file))
		v.StopAll()
		clear(v.Disks)
		v.Releases = map[string]protocol.Level{"a": 9}
		v.Start("a")
		node := v.Nodes["a"]
		mustSucceed(t, node.SetQuota(ctx, tree.Path{"tenants", "*"}, cluster.Quota{Items: 1}))
		scenarios.Must(node.Set(ctx, tree.Path{"tenants", "acme"}, make([]int, 5)))
		err := node.SetQuotaPattern(ctx, "tenants.*", cluster.Quota{Items: 1})
		_, restoreErr := node.Restore(ctx, scenarios.Must(cluster.ReadBackup(&file)), nil)
		if !errors.Is(err, cluster.ErrLevel) || !errors.Is(restoreErr, cluster.ErrLevel) {
			t.Errorf("setting the pattern: %v; restoring it: %v", err, restoreErr)
		}
	})
}
