package monitoring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// auditTrail returns a node's whole trail after a linearizable read, oldest first.
func auditTrail(t *testing.T, node *cluster.Node) []cluster.AuditRecord {
	scenarios.Must(node.Read(testcluster.Within(t, time.Minute)))
	records := slices.Collect(scenarios.Must(node.Audit(0)))
	slices.Reverse(records)
	return records
}

// mustHaveAudited compares the author, action and member of each record.
func mustHaveAudited(t *testing.T, node *cluster.Node, want ...string) {
	t.Helper()
	var got []string
	for _, r := range auditTrail(t, node) {
		got = append(got, strings.TrimSpace(r.Author+" "+r.Action+" "+r.Arguments["member"]+r.Arguments["to"]))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestAuditTrailIsTheSameEverywhereAndSurvives(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, mirror := cluster.WithAuthor(testcluster.Within(t, time.Hour), "anna"), c.Node(c.AddMirror())
		first := scenarios.Must(mirror.Put(ctx, tree.Path{"x"}, 1))
		var file bytes.Buffer
		backup := scenarios.Must(mirror.Backup(ctx, &file))
		audited := cluster.WithAudit(ctx, "flag.flip", map[string]string{"flag": "x"})
		if _, err := mirror.Insert(audited, tree.Path{"x"}, 2); !errors.Is(err, cluster.ErrExists) {
			t.Fatal(err)
		}
		scenarios.Must(mirror.Decide(audited, cluster.Transaction{If: []cluster.Condition{cluster.Exists(tree.Path{"x"})}}))
		var writers sync.WaitGroup
		for range 100 {
			writers.Go(func() { scenarios.Must(mirror.Put(audited, tree.Path{"x"}, 2)) })
		}
		writers.Wait()
		scenarios.Must(0, scenarios.Must(mirror.PlanRevert(ctx, tree.Path{"x"}, first)).Check(ctx))
		scenarios.Must(mirror.Revert(ctx, tree.Path{"x"}, first))
		scenarios.Must(0, mirror.SetQuota(ctx, tree.Path{"q"}, cluster.Quota{Items: 1}))
		scenarios.Must(0, c.Node("a").AddMember(ctx, cluster.Peer{ID: "z", Address: "z:1"}))
		scenarios.Must(0, c.Node("b").RemoveMember(ctx, "z"))
		scenarios.Must(0, mirror.CompactHistory(ctx, scenarios.Must(mirror.Restore(ctx, backup, nil))))
		mustHaveAudited(t, mirror, "anna backup.download", "anna flag.flip", "anna history.revert", "anna quota.set",
			"anna member.add z", "anna member.remove z", "anna backup.restore", "anna history.compact")
		want := auditTrail(t, mirror)
		scenarios.Must(c.Node("a").Read(ctx))
		scenarios.Must(0, scenarios.Inside(c.Node("a")).TakeSnapshot())
		for _, id := range c.IDs() {
			c.Kill(id)
			if got := auditTrail(t, c.Restart(id)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s has %v, want %v", id, got, want)
			}
		}
	})
}

func TestAuditRecordsJoinsPromotionsAndTransfers(t *testing.T) {
	testcluster.Run(t, 2, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		ctx := cluster.WithAuthor(testcluster.Within(t, time.Hour), "anna")
		scenarios.Must(v.Nodes["a"].Put(ctx, tree.Path{"x"}, 1))
		c := v.Joined("c")
		for !c.Members()[2].Voter && ctx.Err() == nil {
			time.Sleep(time.Second)
		}
		for range 2 {
			scenarios.Must(0, c.TransferLeadership(ctx, "c"))
		}
		if err := c.PromoteMember(ctx, "z"); !errors.Is(err, cluster.ErrNotFound) {
			t.Fatal(err)
		}
		scenarios.Must(c.Read(ctx))
		for range 2 {
			scenarios.Must(0, v.Nodes["a"].RemoveMember(testcluster.Within(t, time.Minute), "c"))
		}
		mustHaveAudited(t, v.Nodes["b"], "gstate:join member.add c", "gstate:autopilot member.promote c", "anna leader.transfer c", "a member.remove c")
	})
}

func TestAuditRecordsABackupWhenTheQuorumReturns(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Leader()
		node := c.Node(id)
		scenarios.Must(node.Put(testcluster.Within(t, time.Minute), tree.Path{"x"}, 1))
		c.Partition(id)
		ctx, cancel := context.WithCancel(t.Context())
		scenarios.Must(node.BackupLocal(ctx, io.Discard)) // the node still takes itself for the leader
		c.Advance(5 * time.Second)
		began := time.Now()
		if scenarios.Must(node.BackupLocal(ctx, io.Discard)); time.Since(began) > 0 {
			t.Errorf("without a leader, the backup took %v", time.Since(began))
		}
		cancel()
		if _, err := node.BackupLocal(ctx, io.Discard); err == nil {
			t.Error("a cancelled backup succeeded")
		}
		c.Heal()
		c.Advance(30 * time.Second)
		mustHaveAudited(t, node, id+" backup.download", id+" backup.download")
	})
}

// The announcement cannot be committed before the promotion.
func TestAuditRecordsAPromotionThatRestoresTheQuorumOnce(t *testing.T) {
	testcluster.Run(t, 2, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		before := len(auditTrail(t, v.Nodes["a"]))
		v.Net.Isolate("b")
		scenarios.Must(0, v.Nodes["a"].PromoteMember(testcluster.Within(t, time.Minute), "d"))
		if added := auditTrail(t, v.Nodes["a"])[before:]; len(added) != 1 || added[0].Action != "member.promote" {
			t.Errorf("got %v", added)
		}
	})
}

// The leader crashes at ever later stages of a membership change, which another member then retries.
func TestAuditRecordsAChangeOnceAcrossALeaderCrash(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx := cluster.WithAuthor(testcluster.Within(t, time.Hour), "anna")
		scenarios.Must(c.Node("a").Put(ctx, tree.Path{"x"}, 1))
		var want []string
		for i := range 8 {
			leader, caller, id := c.Leader(), c.Node(c.Followers()[0]), fmt.Sprint("z", i)
			c.Lag(leader, 2*time.Millisecond)
			done := make(chan error)
			go func() { done <- caller.AddMember(ctx, cluster.Peer{ID: id, Address: id + ":1"}) }()
			time.Sleep(time.Duration(i) * 3 * time.Millisecond / 2)
			c.Kill(leader)
			for err := <-done; err != nil && ctx.Err() == nil; { // an election can outlast Config.LeaderWait
				err = caller.AddMember(ctx, cluster.Peer{ID: id, Address: id + ":1"})
			}
			c.Lag(leader, 0)
			want = append(want, "anna member.add "+id)
			mustHaveAudited(t, c.Restart(leader), want...)
		}
	})
}

func TestAuditLogsEachRecordOnce(t *testing.T) {
	var log bytes.Buffer
	logger := hclog.New(&hclog.LoggerOptions{Output: &log})
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		scenarios.Must(0, c.Node("a").SetSettings(testcluster.Within(t, time.Minute), cluster.Settings{Watches: 5}))
		c.Advance(time.Second)
		c.Kill("a")
		mustHaveAudited(t, c.Restart("a"), "a settings.set")
	}, func(cfg *cluster.Config) { cfg.Logger = logger })
	if strings.Count(log.String(), "administrative action: action=settings.set author=a arg_watches=5 sequence=1") != 1 {
		t.Error(&log)
	}
}

func TestAuditWorksAtTheMemoryLimit(t *testing.T) {
	testcluster.Run(t, 1, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes["a"], testcluster.Within(t, time.Hour)
		for i, size := 0, 256<<10; size > 0; i++ {
			if _, err := node.Put(ctx, tree.Path{fmt.Sprint("k", i)}, strings.Repeat("x", size)); err != nil {
				size /= 4
			}
		}
		audited := cluster.WithAudit(ctx, "drain", nil)
		if _, err := node.Put(audited, tree.Path{"more"}, strings.Repeat("x", 1000)); !errors.Is(err, cluster.ErrQuota) {
			t.Fatal(err)
		}
		scenarios.Must(0, node.SetSettings(ctx, cluster.Settings{Watches: 5}))
		scenarios.Must(node.Backup(ctx, io.Discard))
		scenarios.Must(node.Remove(audited, tree.Path{"k0"}))
		mustHaveAudited(t, node, "a settings.set", "a backup.download", "a drain")
	})
}
