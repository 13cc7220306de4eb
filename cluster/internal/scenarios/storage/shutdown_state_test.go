package storage

import (
	"context"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestShutdownSnapshotsKeepWhatIsBesideTheTree(t *testing.T) {
	archive := &backup.Archive{Store: backup.Dir(t.TempDir())}
	first := make(chan cluster.WriteID, 1)
	tune := func(cfg *cluster.Config) {
		cfg.Backups.To, cfg.Backups.Every = archive, time.Minute
		if cfg.ID == "b" {
			cfg.Trace = func(_ context.Context, write cluster.WriteTrace) {
				select {
				case first <- write.ID:
				default:
				}
			}
		}
	}
	runWithHistory(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		ctx, value, lease := t.Context(), tree.Path{"value"}, tree.Path{"lease"}
		written := scenarios.Must(v.Node("b").Put(ctx, value, "old"))
		scenarios.Must(v.Node("a").Put(cluster.WithAudit(ctx, "edit", nil), value, "new"))
		v.MustApply("a", cluster.Put(lease, 1), cluster.Expire(lease, time.Minute))
		expires := time.Now().Add(time.Minute)
		writeLongLog(t, v.Node("a"))
		for _, id := range []string{"a", "b", "c"} {
			if !shutdownSnapshots(ctx, v, id) {
				t.Fatalf("%s took no snapshot", id)
			}
		}
		node := v.StartAll()[0]

		if result, err := node.Outcome(ctx, <-first); err != nil || result.Revision != written {
			t.Errorf("the outcome is revision %d, %v; want %d", result.Revision, err, written)
		}
		reverted := scenarios.Must(node.Revert(ctx, value, written))
		if item, _ := node.Tree().Get(value); item.Value().Str() != "old" {
			t.Errorf("the reverted value is %v", item.Value())
		}
		audit := slices.Collect(scenarios.Must(node.Audit(0)))
		if !slices.ContainsFunc(audit, func(r cluster.AuditRecord) bool { return r.Action == "edit" }) {
			t.Errorf("the audit trail lacks the edit: %v", audit)
		}
		time.Sleep(time.Until(expires) - time.Second)
		if _, exists := node.Tree().Get(lease); !exists {
			t.Error("the item has expired early")
		}
		time.Sleep(90 * time.Second)
		if _, exists := node.Tree().Get(lease); exists {
			t.Error("the item has not expired")
		}
		if newest, err := archive.Newest(ctx); err != nil || newest.Revision < reverted {
			t.Errorf("the newest backup has revision %d, %v; want at least %d", newest.Revision, err, reverted)
		}
	})
}

func TestReadmittedMemberStartsFromItsShutdownSnapshot(t *testing.T) {
	tier.Long(t)
	onDisk, _ := scenarios.OnDisk(t)
	runWithHistory(t, 3, onDisk, func(t *testing.T, v *testcluster.Virtual) {
		writeLongLog(t, v.Node("a"))
		v.Stop("c")
		v.Tune, _ = scenarios.OnDisk(t)
		startWithTree(t, v, "c", v.Node("a").Tree())
		restartFromSnapshot(t, v, "c")
		v.Settle()
		v.Stop("a")
		v.MustApply("c", cluster.Put(tree.Path{"voted"}, true))
	})
}

func TestRemovedMemberTakesNoShutdownSnapshot(t *testing.T) {
	runWithHistory(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		writeLongLog(t, v.Node("a"))
		node := v.Take("c")
		if err := v.Node("a").RemoveMember(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		<-node.Done()
		if err := node.Shutdown(t.Context()); err != nil || len(v.Disk("c").Snapshots()) > 0 {
			t.Errorf("Shutdown returned %v with %d snapshots", err, len(v.Disk("c").Snapshots()))
		}
	})
}
