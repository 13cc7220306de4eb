package startup

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
)

// totalLoss is a cluster of a, b and c that has lost all its disks, and whose nodes are stopped.
type totalLoss struct {
	grown
	// saved is a backup, and store has one too.
	saved cluster.Backup
	store *backup.Archive
	// restoreFrom and noBootstrap configure the nodes that start.
	restoreFrom *backup.Archive
	noBootstrap bool
}

func afterTotalLoss(t *testing.T, test func(t *testing.T, l *totalLoss)) {
	l := &totalLoss{store: &backup.Archive{Store: backup.Dir(t.TempDir())}}
	inGrownCluster(t, 3, "abc", func(cfg *cluster.Config) {
		cfg.LeaderWait, cfg.NoBootstrap = time.Minute, l.noBootstrap // gstate run waits this long
		cfg.Backups = cluster.BackupConfig{To: l.store, RestoreFrom: l.restoreFrom, Every: time.Second}
	}, func(t *testing.T, g grown) {
		time.Sleep(3 * time.Second)
		var content bytes.Buffer
		_, err := g.Nodes["a"].Backup(t.Context(), &content)
		if err == nil {
			l.saved, err = g.Nodes["a"].ReadBackup(&content)
		}
		if err != nil {
			t.Fatal(err)
		}
		g.wipe("abc")
		g.Init("a") // c stays down at first
		l.grown = g
		test(t, l)
	})
}

// wantRestored checks that the running nodes soon have the data at a new revision, and accept writes.
func (l *totalLoss) wantRestored() {
	l.T.Helper()
	ctx := testcluster.Within(l.T, 20*time.Second)
	for id, node := range l.Nodes {
		state, err := node.Read(ctx)
		if err != nil {
			l.T.Fatalf("%s: %v", id, err)
		}
		if n := childCount(state, "old"); n != 3 || state.Revision() < 1<<32 {
			l.T.Errorf("%s has %d of 3 items at revision %d", id, n, state.Revision())
		}
		writeNumbered(l.T, node, id, 1)
	}
}

// wantAdvice checks that a soon gives a reason for not being ready that contains text.
func (l *totalLoss) wantAdvice(text string) {
	l.T.Helper()
	time.Sleep(15 * time.Second)
	if err := l.Nodes["a"].Status().NotReady; !strings.Contains(fmt.Sprint(err), text) {
		l.T.Fatalf("a is not ready because: %v; want %q", err, text)
	}
}

func (l *totalLoss) restoreByHand() {
	l.T.Helper()
	if _, err := l.Nodes[l.Follower()].Restore(testcluster.Within(l.T, 20*time.Second), l.saved, nil); err != nil {
		l.T.Fatal(err)
	}
	l.wantRestored()
}

func TestQuorumRestoresANewCluster(t *testing.T) {
	for _, automatic := range []bool{true, false} {
		afterTotalLoss(t, func(t *testing.T, l *totalLoss) {
			if automatic {
				l.restoreFrom = l.store
			}
			if l.startTogether("ab"); !automatic {
				l.restoreByHand()
			}
			l.wantRestored()
			l.MustBeAt(uint64(protocol.KnownLevel))
			l.Start("c")
			l.wantRestored()
		})
	}
}

func TestQuorumRestoresAtALevelThatItsMembersSupport(t *testing.T) {
	afterTotalLoss(t, func(t *testing.T, l *totalLoss) {
		l.restoreFrom, l.Releases = l.store, map[string]protocol.Level{"b": protocol.MinLevel}
		l.startTogether("ab")
		l.wantRestored()
	})
}

func TestLateMemberOfAnOldReleaseWorksOnceUpgraded(t *testing.T) {
	afterTotalLoss(t, func(t *testing.T, l *totalLoss) {
		l.restoreFrom, l.Releases = l.store, map[string]protocol.Level{"c": protocol.MinLevel}
		l.startTogether("ab")
		l.wantRestored()
		c := l.Start("c")
		time.Sleep(15 * time.Second)
		if err := c.Err(); !strings.Contains(fmt.Sprint(err), "upgrade this node") {
			t.Fatalf("c: %v", err)
		}
		l.Stop("c")
		clear(l.Releases)
		l.Start("c")
		l.wantRestored()
	})
}

func TestAdviceOfANewClusterWithAnEmptyStoreWorks(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for advice, follow := range map[string]func(*totalLoss){
		"member c does not respond; start it": func(l *totalLoss) { l.Start("c") },
		"restore a backup by hand":            (*totalLoss).restoreByHand,
		"restart all members without --restore-from": func(l *totalLoss) {
			l.StopAll()
			l.restoreFrom = nil
			l.startTogether("ab")
		},
	} {
		t.Run(advice, func(t *testing.T) {
			afterTotalLoss(t, func(t *testing.T, l *totalLoss) {
				l.store = &backup.Archive{Store: backup.Dir(t.TempDir())}
				l.restoreFrom = l.store
				l.startTogether("ab")
				l.wantAdvice(advice)
				follow(l)
				writeNumbered(t, l.Nodes["a"], "new", 1)
			})
		})
	}
}

func TestAdviceOfAMemberThatMayNotBootstrapWorks(t *testing.T) {
	afterTotalLoss(t, func(t *testing.T, l *totalLoss) {
		l.restoreFrom, l.noBootstrap = l.store, true
		l.startTogether("ab")
		l.wantAdvice("restart without --no-bootstrap")
		l.StopAll()
		l.noBootstrap = false
		l.startTogether("ab")
		l.wantRestored()
	})
}
