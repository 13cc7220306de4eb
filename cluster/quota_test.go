package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
)

func TestWriteBeyondAQuotaIsRefusedOnEveryMember(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		ctx := within(t, time.Minute)
		users := path("users")
		if err := v.nodes["a"].SetQuota(ctx, users, cluster.Quota{Items: 10}); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			node := v.nodes[string(rune('a'+i%3))]
			_, err := node.Insert(ctx, users.Child(fmt.Sprint(i)), i)
			rejected, ok := errors.AsType[*cluster.QuotaError](err)
			if ok != (i >= 10) || ok && (!errors.Is(err, cluster.ErrQuota) || rejected.Limit != 10 || rejected.Would != 11) {
				t.Errorf("item %d: %v", i, err)
			}
		}
		quotas := v.nodes["b"].Quotas()
		if len(quotas) != 1 || !quotas[0].Path.Equal(users) || quotas[0].Usage.Items != 10 || quotas[0].Share() != 1 {
			t.Errorf("%+v", quotas)
		}
		if taken, _ := measured(t, v.nodes["b"], "gstate_quota_taken_ratio", ""); taken != 1 {
			t.Errorf("%v of a quota are taken, and all of it is", taken)
		}
		if failed, _ := measured(t, v.nodes["a"], "gstate_write_failures_total", "quota"); failed == 0 {
			t.Error("no write is counted as failed for a quota")
		}
		_, err := v.nodes["c"].Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(cluster.Insert(users.Child("x"), 1)) })
		if !errors.Is(err, cluster.ErrQuota) {
			t.Errorf("a transaction: %v", err)
		}
		if _, err := v.nodes["c"].Remove(ctx, users.Child("0")); err != nil {
			t.Error(err)
		}
		v.converged()
	})
}

// TestNearlyFullQuotaIsLoggedOnce also checks that the warning is repeated after the
// usage has dropped and risen again.
func TestNearlyFullQuotaIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	logged := func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) }
	inVirtualTime(t, 1, logged, func(t *testing.T, v *virtual) {
		ctx, jobs := within(t, time.Hour), path("jobs")
		if err := v.nodes["a"].SetQuota(ctx, jobs, cluster.Quota{Items: 5}); err != nil {
			t.Fatal(err)
		}
		for _, items := range []int{4, 5, 1, 4} {
			if _, err := v.nodes["a"].Set(ctx, jobs, make([]int, items)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		v.stop("a")
		if warnings := strings.Count(log.String(), "quota is nearly full: path="); warnings != 2 {
			t.Errorf("%d warnings: %s", warnings, log.String())
		}
	})
}

func TestQuotasAndSettingsWaitForTheLastMemberToBeUpgraded(t *testing.T) {
	upgradeInVirtualTime(t, "c", func(t *testing.T, v *virtual) {
		v.leader()
		err := v.nodes["a"].SetQuota(within(t, time.Minute), nil, cluster.Quota{Items: 10})
		if !errors.Is(err, cluster.ErrLevel) {
			t.Errorf("beside an earlier release: %v", err)
		}
		if err := v.nodes["a"].SetSettings(within(t, time.Minute), cluster.Settings{Depth: 9}); !errors.Is(err, cluster.ErrLevel) {
			t.Errorf("settings beside an earlier release: %v", err)
		}
		v.upgrade("c")
		if err := v.nodes["a"].SetQuota(within(t, time.Minute), nil, cluster.Quota{Items: 10}); err != nil {
			t.Error(err)
		}
	})
}
