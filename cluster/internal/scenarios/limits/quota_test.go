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
	"example.com/gstate/tree"
)

func TestWriteBeyondAQuotaIsRefusedOnEveryMember(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Minute)
		users := tree.Path{"users"}
		if err := v.Nodes["a"].SetQuota(ctx, users, cluster.Quota{Items: 10}); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			node := v.Nodes[string(rune('a'+i%3))]
			_, err := node.Insert(ctx, users.Child(fmt.Sprint(i)), i)
			rejected, ok := errors.AsType[*cluster.QuotaError](err)
			if ok != (i >= 10) || ok && (!errors.Is(err, cluster.ErrQuota) || rejected.Limit != 10 || rejected.Would != 11) {
				t.Errorf("item %d: %v", i, err)
			}
		}
		quotas := v.Nodes["b"].Quotas()
		if len(quotas) != 1 || !quotas[0].Path.Equal(users) || quotas[0].Usage.Items != 10 || quotas[0].Share() != 1 {
			t.Errorf("%+v", quotas)
		}
		if taken, _ := scenarios.Measured(t, v.Nodes["b"], "gstate_quota_taken_ratio", ""); taken != 1 {
			t.Errorf("%v of a quota are taken, and all of it is", taken)
		}
		if failed, _ := scenarios.Measured(t, v.Nodes["a"], "gstate_write_failures_total", "quota"); failed == 0 {
			t.Error("no write is counted as failed for a quota")
		}
		_, err := v.Nodes["c"].Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(cluster.Insert(users.Child("x"), 1)) })
		if !errors.Is(err, cluster.ErrQuota) {
			t.Errorf("a transaction: %v", err)
		}
		if _, err := v.Nodes["c"].Remove(ctx, users.Child("0")); err != nil {
			t.Error(err)
		}
		v.Converged()
	})
}

// TestNearlyFullQuotaIsLoggedOnce also checks that the warning is repeated after the
// usage has dropped and risen again.
func TestNearlyFullQuotaIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	logged := func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) }
	testcluster.Run(t, 1, logged, func(t *testing.T, v *testcluster.Virtual) {
		ctx, jobs := testcluster.Within(t, time.Hour), tree.Path{"jobs"}
		if err := v.Nodes["a"].SetQuota(ctx, jobs, cluster.Quota{Items: 5}); err != nil {
			t.Fatal(err)
		}
		for _, items := range []int{4, 5, 1, 4} {
			if _, err := v.Nodes["a"].Set(ctx, jobs, make([]int, items)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		v.Stop("a")
		if warnings := strings.Count(log.String(), "quota is nearly full: path="); warnings != 2 {
			t.Errorf("%d warnings: %s", warnings, log.String())
		}
	})
}

func TestManyNearlyFullQuotasAreLoggedInOneLine(t *testing.T) {
	var log bytes.Buffer
	logged := func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) }
	testcluster.Run(t, 1, logged, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		fill := func(items map[string]int) {
			var ops []cluster.Op
			for name, n := range items {
				ops = append(ops, cluster.SetQuota(tree.Path{name}, cluster.Quota{Items: 10}), cluster.Set(tree.Path{name}, make([]int, n)))
			}
			if _, err := v.Nodes["a"].Decide(ctx, cluster.Transaction{Then: ops}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		tenants := map[string]int{"roomy": 7, "x": 9, "y": 10}
		for i := range 198 {
			tenants[fmt.Sprint(i)] = 8
		}
		fill(tenants)
		fill(map[string]int{"roomy": 8})
		v.Stop("a")
		for text, want := range map[string]int{
			"nearly full": 2,
			`quotas are nearly full: count=200 fullest="y 100%, x 90%, 0 80%, 1 80%, 2 80%"`: 1,
			`quota is nearly full: path=roomy`:                                               1,
		} {
			if got := strings.Count(log.String(), text); got != want {
				t.Errorf("%q is logged %d times, want %d: %s", text, got, want, log.String())
			}
		}
	})
}
