package cluster_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/tier"
)

// rebuilt describes a cluster that is lost, and rebuilt from its backups with the same peer list.
type rebuilt struct {
	initial int
	// lost and successor are the voters of the two clusters. The nodes in returning keep their disks.
	lost, successor, returning string
	// release is the highest feature level of the lost cluster's nodes that are not initial members.
	release fsm.Level
}

// run calls test with the successor, before any old disk has returned.
func (r rebuilt) run(t *testing.T, test func(t *testing.T, g grown)) {
	backups := cluster.BackupConfig{To: &backup.Archive{Store: backup.Dir(t.TempDir())}, Every: time.Second}
	releases := map[string]fsm.Level{}
	for _, id := range letters(r.lost[r.initial:]) {
		releases[id] = r.release
	}
	inGrownClusterOf(t, releases, r.initial, r.lost, func(cfg *cluster.Config) { cfg.Backups = backups }, func(t *testing.T, g grown) {
		time.Sleep(3 * time.Second) // for a backup
		g.stopAll()
		g.wipe(r.successor)
		maps.DeleteFunc(releases, func(id string, _ fsm.Level) bool { return strings.Contains(r.successor, id) })
		backups = cluster.BackupConfig{RestoreFrom: backups.To}
		g.startTogether(r.successor)
		g.identity = g.sharedIdentity()
		g.wantWhole()
		test(t, g)
	})
}

// startOld starts nodes that are not members of the cluster. The caller must call stop.
func (g grown) startOld(ids string) (old []*cluster.Node, stop func()) {
	for _, id := range letters(ids) {
		g.start(id)
		old = append(old, g.take(id))
	}
	return old, func() {
		for _, node := range old {
			node.Close()
		}
	}
}

func TestOldDisksWithoutAQuorumDoNotStopARestoredCluster(t *testing.T) {
	for _, release := range tier.Pick([]fsm.Level{fsm.KnownLevel}, []fsm.Level{4, 5, fsm.KnownLevel}) {
		for _, r := range []rebuilt{
			{1, "abc", "ade", "c", release},
			{1, "abc", "a", "b", release},
			{1, "abcde", "axy", "de", release},
			{3, "abcdefg", "abc", "efg", release},
		} {
			t.Run(fmt.Sprint(r), func(t *testing.T) {
				r.run(t, func(t *testing.T, g grown) {
					term := g.nodes["a"].Status().Term
					old, stop := g.startOld(r.returning)
					defer stop()
					time.Sleep(20 * time.Second)
					writeNumbered(t, g.nodes["a"], "new", 1)
					if now := g.nodes["a"].Status().Term; now != term {
						t.Errorf("the term rose from %d to %d", term, now)
					}
					if s := old[0].Status(); s.Ready || release == fsm.KnownLevel && !strings.Contains(s.NotReady.Error(), `"Two clusters"`) {
						t.Errorf("the old member is not ready because: %v", s.NotReady)
					}
					g.stopAll()
					g.startTogether(r.successor)
					g.wantWhole()

					stop() // and follow the old member's advice
					g.wipe(r.returning)
					clear(g.releases)
					g.startTogether(r.returning[:1])
					g.sharedIdentity()
				})
			})
		}
	}
}

// The old cluster has had more membership changes, so its configuration has the higher index.
func TestOldDiskDoesNotMisleadAMemberThatLostItsDisk(t *testing.T) {
	rebuilt{1, "abcdefg", "axy", "g", fsm.KnownLevel}.run(t, func(t *testing.T, g grown) {
		g.wipe("a")
		g.cut("a", "xy")
		_, stop := g.startOld("g")
		defer stop()
		time.AfterFunc(5*time.Second, g.net.HealAll)
		g.startTogether("a")
		g.wantWhole()
	})
}

func TestRestoredClusterStopsOnceTheOldOneHasAQuorum(t *testing.T) {
	for name, unreachable := range map[string]string{"all voters respond": "", "only one voter responds": "b"} {
		t.Run(name, func(t *testing.T) {
			rebuilt{1, "abc", "ade", "bc", fsm.KnownLevel}.run(t, func(t *testing.T, g grown) {
				g.cut("b", "c")
				g.startTogether("bc")
				time.Sleep(20 * time.Second)
				writeNumbered(t, g.nodes["a"], "new", 1)
				g.net.HealAll()
				g.cut("ade", unreachable)
				writeNumbered(t, g.nodes["c"], "later", 1)
				if g.identity = g.nodes["c"].Identity(); unreachable != "" {
					time.Sleep(10 * time.Second)
				}
				g.wantSuperseded("ade")
			})
		})
	}
}

// A machine that resumes from a suspension reports its former leader for a moment, as c does here.
func TestLeaderThatHasLostItsQuorumStopsNoCluster(t *testing.T) {
	slow := func(cfg *cluster.Config) {
		if cfg.ID != "a" {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 3*time.Second, 3*time.Second
		}
	}
	inGrownCluster(t, 1, "acb", slow, func(t *testing.T, g grown) {
		g.wipe("a")
		g.cut("a", "bc")
		writeNumbered(t, g.start("a"), "new", 1)
		g.net.HealAll()
		g.net.Isolate("b")
		time.Sleep(30 * time.Second)
		writeNumbered(t, g.nodes["a"], "new", 2)
	})
}

// Two machines of three boot from their old disks, which are a minority of the old cluster.
func TestMemberWaitsBesideOldDisksWithoutAQuorum(t *testing.T) {
	inGrownCluster(t, 3, "abcde", nil, func(t *testing.T, g grown) {
		old := maps.Clone(g.disks)
		g.wipe("abcde")
		g.startTogether("abc")
		g.sharedIdentity()
		for _, disks := range []map[string]*disk{old, maps.Clone(g.disks)} {
			g.stop("b")
			g.stop("c")
			g.disks["b"], g.disks["c"] = disks["b"], disks["c"]
			g.startTogether("bc")
			time.Sleep(20 * time.Second)
		}
		writeNumbered(t, g.nodes["a"], "new", 1)
	})
}

// The peer list of a describes the old cluster, of whose five voters two return.
func TestOldDisksWithoutAQuorumDoNotStopAMemberThatListsThem(t *testing.T) {
	inGrownCluster(t, 3, "abcde", nil, func(t *testing.T, g grown) {
		g.stopAll()
		g.wipe("a")
		listed := slices.Clone(g.peers)
		g.peers = listed[:1]
		g.startTogether("ax")
		g.sharedIdentity()
		g.stop("a")
		g.peers = listed
		g.startTogether("bc")
		g.start("a")
		time.Sleep(20 * time.Second)
		writeNumbered(t, g.nodes["a"], "new", 1)
	})
}
