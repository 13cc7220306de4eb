package cluster_test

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
	"example.com/gstate/fsm"
)

// auditTrail returns a node's whole trail after a linearizable read, oldest first.
func auditTrail(t *testing.T, node *cluster.Node) []cluster.AuditRecord {
	must(node.Read(within(t, time.Minute)))
	records := slices.Collect(must(node.Audit(0)))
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
		ctx, mirror := cluster.WithAuthor(within(t, time.Hour), "anna"), c.Node(c.AddMirror())
		first := must(mirror.Put(ctx, path("x"), 1))
		var file bytes.Buffer
		backup := must(mirror.Backup(ctx, &file))
		audited := cluster.WithAudit(ctx, "flag.flip", map[string]string{"flag": "x"})
		if _, err := mirror.Insert(audited, path("x"), 2); !errors.Is(err, cluster.ErrExists) {
			t.Fatal(err)
		}
		must(mirror.Decide(audited, cluster.Transaction{If: []cluster.Condition{cluster.Exists(path("x"))}}))
		var writers sync.WaitGroup
		for range 100 {
			writers.Go(func() { must(mirror.Put(audited, path("x"), 2)) })
		}
		writers.Wait()
		must(0, must(mirror.PlanRevert(ctx, path("x"), first)).Check(ctx))
		must(mirror.Revert(ctx, path("x"), first))
		must(0, mirror.SetQuota(ctx, path("q"), cluster.Quota{Items: 1}))
		must(0, c.Node("a").AddMember(ctx, cluster.Peer{ID: "z", Address: "z:1"}))
		must(0, c.Node("b").RemoveMember(ctx, "z"))
		must(0, mirror.CompactHistory(ctx, must(mirror.Restore(ctx, backup, nil))))
		mustHaveAudited(t, mirror, "anna backup.download", "anna flag.flip", "anna history.revert", "anna quota.set",
			"anna member.add z", "anna member.remove z", "anna backup.restore", "anna history.compact")
		want := auditTrail(t, mirror)
		must(c.Node("a").Read(ctx))
		must(0, c.Node("a").TakeSnapshot())
		for _, id := range c.IDs() {
			c.Kill(id)
			if got := auditTrail(t, c.Restart(id)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s has %v, want %v", id, got, want)
			}
		}
	})
}

func TestAuditRecordsJoinsPromotionsAndTransfers(t *testing.T) {
	inVirtualTime(t, 2, withToken, func(t *testing.T, v *virtual) {
		ctx := cluster.WithAuthor(within(t, time.Hour), "anna")
		must(v.nodes["a"].Put(ctx, path("x"), 1))
		c := v.joined("c")
		for !c.Members()[2].Voter && ctx.Err() == nil {
			time.Sleep(time.Second)
		}
		for range 2 {
			must(0, c.TransferLeadership(ctx, "c"))
		}
		if err := c.PromoteMember(ctx, "z"); !errors.Is(err, cluster.ErrNotFound) {
			t.Fatal(err)
		}
		must(c.Read(ctx))
		for range 2 {
			must(0, v.nodes["a"].RemoveMember(within(t, time.Minute), "c"))
		}
		mustHaveAudited(t, v.nodes["b"], "gstate:join member.add c", "gstate:autopilot member.promote c", "anna leader.transfer c", "a member.remove c")
	})
}

func TestAuditRecordsABackupWhenTheQuorumReturns(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Leader()
		node := c.Node(id)
		must(node.Put(within(t, time.Minute), path("x"), 1))
		c.Partition(id)
		ctx, cancel := context.WithCancel(t.Context())
		must(node.Backup(ctx, io.Discard)) // the node still takes itself for the leader
		c.Advance(5 * time.Second)
		began := time.Now()
		if must(node.Backup(ctx, io.Discard)); time.Since(began) > 0 {
			t.Errorf("without a leader, the backup took %v", time.Since(began))
		}
		cancel()
		if _, err := node.Backup(ctx, io.Discard); err == nil {
			t.Error("a cancelled backup succeeded")
		}
		c.Heal()
		c.Advance(30 * time.Second)
		mustHaveAudited(t, node, id+" backup.download", id+" backup.download")
	})
}

// The announcement cannot be committed before the promotion.
func TestAuditRecordsAPromotionThatRestoresTheQuorumOnce(t *testing.T) {
	inVirtualTime(t, 2, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		before := len(auditTrail(t, v.nodes["a"]))
		v.net.Isolate("b")
		must(0, v.nodes["a"].PromoteMember(within(t, time.Minute), "d"))
		if added := auditTrail(t, v.nodes["a"])[before:]; len(added) != 1 || added[0].Action != "member.promote" {
			t.Errorf("got %v", added)
		}
	})
}

func TestAuditDoesNotHinderActionsDuringAnUpgrade(t *testing.T) {
	inVirtualTime(t, 0, nil, func(t *testing.T, v *virtual) {
		v.releases = map[string]fsm.Level{"b": fsm.AuditLevel - 1}
		v.peers = []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}}
		v.start("a")
		v.start("b")
		v.leader()
		v.mustBeAt(uint64(fsm.AuditLevel - 1))
		node, ctx := v.nodes["a"], within(t, time.Hour)
		act := func() {
			must(node.Put(cluster.WithAudit(ctx, "flag.flip", nil), path("x"), 1))
			must(node.Restore(ctx, must(node.Backup(ctx, io.Discard)), nil))
			must(0, node.AddMember(ctx, cluster.Peer{ID: "z", Address: "z:1"}))
			must(0, node.RemoveMember(ctx, "z"))
		}
		act()
		if _, err := node.Audit(0); !errors.Is(err, cluster.ErrLevel) {
			t.Errorf("before the upgrade: %v", err)
		}
		v.upgrade("b")
		v.mustBeAt(uint64(fsm.KnownLevel))
		act()
		mustHaveAudited(t, node, "a flag.flip", "a backup.download", "a backup.restore", "a member.add z", "a member.remove z")
	})
}

// The leader crashes at ever later stages of a membership change, which another member then retries.
func TestAuditRecordsAChangeOnceAcrossALeaderCrash(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx := cluster.WithAuthor(within(t, time.Hour), "anna")
		must(c.Node("a").Put(ctx, path("x"), 1))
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
		must(0, c.Node("a").SetSettings(within(t, time.Minute), cluster.Settings{Watches: 5}))
		c.Advance(time.Second)
		c.Kill("a")
		mustHaveAudited(t, c.Restart("a"), "a settings.set")
	}, func(cfg *cluster.Config) { cfg.Logger = logger })
	if strings.Count(log.String(), "administrative action: action=settings.set author=a arg_watches=5 sequence=1") != 1 {
		t.Error(&log)
	}
}

func TestAuditWorksAtTheMemoryLimit(t *testing.T) {
	inVirtualTime(t, 1, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }, func(t *testing.T, v *virtual) {
		node, ctx := v.nodes["a"], within(t, time.Hour)
		for i, size := 0, 256<<10; size > 0; i++ {
			if _, err := node.Put(ctx, path(fmt.Sprint("k", i)), strings.Repeat("x", size)); err != nil {
				size /= 4
			}
		}
		audited := cluster.WithAudit(ctx, "drain", nil)
		if _, err := node.Put(audited, path("more"), strings.Repeat("x", 1000)); !errors.Is(err, cluster.ErrQuota) {
			t.Fatal(err)
		}
		must(0, node.SetSettings(ctx, cluster.Settings{Watches: 5}))
		must(node.Backup(ctx, io.Discard))
		must(node.Remove(audited, path("k0")))
		mustHaveAudited(t, node, "a settings.set", "a backup.download", "a drain")
	})
}
