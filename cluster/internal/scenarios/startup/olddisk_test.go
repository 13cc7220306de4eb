package startup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// rebuilt describes a cluster that is lost, and rebuilt from its backups with the same peer list.
type rebuilt struct {
	initial int
	// lost and successor are the voters of the two clusters. The nodes in returning keep their disks.
	lost, successor, returning string
}

// run calls test with the successor, before any old disk has returned.
func (r rebuilt) run(t *testing.T, test func(t *testing.T, g grown)) {
	backups := cluster.BackupConfig{To: &backup.Archive{Store: backup.Dir(t.TempDir())}, Every: time.Second}
	inGrownCluster(t, r.initial, r.lost, func(cfg *cluster.Config) { cfg.Backups = backups }, func(t *testing.T, g grown) {
		time.Sleep(3 * time.Second) // for a backup
		g.StopAll()
		g.wipe(r.successor)
		backups = cluster.BackupConfig{RestoreFrom: backups.To}
		g.Init("a")
		g.startTogether(r.successor)
		g.identity = sharedIdentity(g.Virtual)
		g.wantWhole()
		test(t, g)
	})
}

// startOld starts nodes that are not members of the cluster. The caller must call stop.
func (g grown) startOld(ids string) (old []*cluster.Node, stop func()) {
	for _, id := range letters(ids) {
		g.Start(id)
		old = append(old, g.Take(id))
	}
	return old, func() {
		for _, node := range old {
			node.Close()
		}
	}
}

func TestOldDisksWithoutAQuorumDoNotStopARestoredCluster(t *testing.T) {
	tier.Long(t)
	for _, r := range []rebuilt{
		{1, "abc", "ade", "c"},
		{1, "abc", "a", "b"},
		{1, "abcde", "axy", "de"},
		{3, "abcdefg", "abc", "efg"},
	} {
		t.Run(fmt.Sprint(r), func(t *testing.T) {
			r.run(t, func(t *testing.T, g grown) {
				term := g.Nodes["a"].Status().Term
				old, stop := g.startOld(r.returning)
				defer stop()
				time.Sleep(20 * time.Second)
				writeNumbered(t, g.Nodes["a"], "new", 1)
				if now := g.Nodes["a"].Status().Term; now != term {
					t.Errorf("the term rose from %d to %d", term, now)
				}
				if s := old[0].Status(); s.Ready || !strings.Contains(s.NotReady.Error(), `"Two clusters"`) {
					t.Errorf("the old member is not ready because: %v", s.NotReady)
				}
				g.StopAll()
				g.startTogether(r.successor)
				g.wantWhole()

				stop() // and follow the old member's advice
				g.wipe(r.returning)
				g.startTogether(r.returning[:1])
				sharedIdentity(g.Virtual)
			})
		})
	}
}

// The old cluster has had more membership changes, so its configuration has the higher index.
func TestOldDiskDoesNotMisleadAMemberThatLostItsDisk(t *testing.T) {
	rebuilt{1, "abcdefg", "axy", "g"}.run(t, func(t *testing.T, g grown) {
		g.wipe("a")
		g.cut("a", "xy")
		_, stop := g.startOld("g")
		defer stop()
		time.AfterFunc(5*time.Second, g.Net.HealAll)
		g.startTogether("a")
		g.wantWhole()
	})
}

func TestMemberThatRestoresByItselfStopsForItsCluster(t *testing.T) {
	store := &backup.Archive{Store: backup.Dir(t.TempDir())}
	inGrownCluster(t, 1, "abc", func(cfg *cluster.Config) {
		cfg.Backups = cluster.BackupConfig{To: store, RestoreFrom: store, Every: time.Second}
	}, func(t *testing.T, g grown) {
		tryLock := func(node *cluster.Node) error {
			_, err := scenarios.Must(recipe.NewMutex(node, tree.Path{"lock"}, 0)).TryLock(testcluster.Within(t, time.Minute))
			return err
		}
		time.Sleep(3 * time.Second) // for a backup
		g.StopAll()
		g.wipe("a")
		g.Init("a")
		a := g.Start("a")
		time.Sleep(5 * time.Second)
		if n := childCount(a.Tree(), "old"); n != 3 {
			t.Fatalf("a has restored %d of the 3 items", n)
		}
		g.startTogether("bc")
		if err := tryLock(g.Nodes["b"]); err != nil {
			t.Fatal(err)
		}
		g.wantSuperseded("a")

		g.wipe("a")
		g.startTogether("a")
		g.wantWhole()
		if err := tryLock(g.Nodes["a"]); !errors.Is(err, recipe.ErrLocked) {
			t.Errorf("TryLock on a returns %v while b holds the lock", err)
		}
	})
}

func TestRestoredClusterStopsForTheOldQuorum(t *testing.T) {
	tier.Long(t)
	for name, running := range map[string]string{"with a quorum": "abc", "before it has caught up": "a"} {
		t.Run(name, func(t *testing.T) {
			rebuilt{3, "abcdefg", "abc", "defg"}.run(t, func(t *testing.T, g grown) {
				g.StopAll()
				g.startTogether(running)
				old, stop := g.startOld("defg")
				defer stop()
				time.Sleep(10 * time.Second)
				writeNumbered(t, old[0], "later", 1)
				g.identity = old[0].Identity()
				g.wantSuperseded(running)
			})
		})
	}
}

func TestRestoredClusterOfMostlyNewVotersKeepsRunningBesideTheOldQuorum(t *testing.T) {
	tier.Long(t)
	rebuilt{1, "abc", "ade", "bc"}.run(t, func(t *testing.T, g grown) {
		old, stop := g.startOld("bc")
		defer stop()
		time.Sleep(15 * time.Second)
		writeNumbered(t, old[0], "later", 1)
		wantConflict(t, g.Nodes["a"], true)
		g.StopAll()
		g.startTogether("a")
		time.Sleep(15 * time.Second)
		g.startTogether("de")
		g.wantWhole()
	})
}

// rebuild replaces the cluster with one that is restored from its backup.
func (s *site) rebuild() {
	ctx, saved := testcluster.Within(s.T, time.Hour), new(bytes.Buffer)
	scenarios.Must(s.Nodes["a"].Backup(ctx, saved))
	s.StopAll()
	clear(s.dirs)
	s.startEach(siteMembers...)
	leader := s.Nodes[s.Leader()]
	scenarios.Must(leader.Restore(ctx, scenarios.Must(leader.ReadBackup(saved)), nil))
}

// The copies of b and c are a quorum of the old cluster, and still know a at its address.
func TestRestoredClusterSurvivesOldCopiesOfItsRunningMembers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withCopies(t, true, func(t *testing.T, restored, copies *site) {
		restored.rebuild()
		check := restored.undisturbed()
		copies.Peers[0] = restored.Peers[0]
		copies.startEach("b", "c")
		time.Sleep(20 * time.Second)
		copies.Set("b", 2)
		check()
		wantConflict(t, restored.Nodes["a"], true)

		restored.StopAll()
		restored.Start("a")
		time.Sleep(15 * time.Second)
		restored.startEach("b", "c")
		restored.Leader()
		restored.Set("a", 3)
	})
}

// staleNames is a network on which the names of b and c lead to their copies.
type staleNames struct{ transport.Network }

func (n staleNames) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == "b:7000" || address == "c:7000" {
		address = "staging-" + address
	}
	return n.Network.Dial(ctx, address)
}

// The names have moved to the restored cluster, but the old b and c still reach each other.
func TestRestoredClusterSurvivesOldCopiesThatClaimItsAddresses(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withCopies(t, true, func(t *testing.T, restored, copies *site) {
		restored.rebuild()
		check, tune := restored.undisturbed(), copies.Tune
		copies.Peers = restored.Peers
		copies.Tune = func(cfg *cluster.Config) {
			tune(cfg)
			cfg.Advertise, cfg.Listen, cfg.Network = cfg.ID+":7000", "staging-"+cfg.ID+":7000", staleNames{cfg.Network}
		}
		copies.startEach("b", "c")
		time.Sleep(20 * time.Second)
		copies.Set("b", 2)
		check()
		wantConflict(t, restored.Nodes["a"], true)

		restored.Stop("a")
		restored.Start("a")
		restored.Net.Isolate("b")
		time.Sleep(20 * time.Second)
		restored.Set("a", 3)

		restored.Stop("c") // nothing shows any longer that the old b and c are copies
		time.Sleep(5 * time.Second)
		a := restored.Take("a")
		defer a.Close()
		if err := a.Err(); !errors.Is(err, cluster.ErrWrongIdentity) {
			t.Errorf("a has the error %v, want ErrWrongIdentity", err)
		}
	})
}

func TestClusterThatWasRestoredByHandStopsForTheOldQuorum(t *testing.T) {
	inGrownCluster(t, 3, "abefd", nil, func(t *testing.T, g grown) {
		ctx, saved := testcluster.Within(t, time.Hour), new(bytes.Buffer)
		if _, err := g.Nodes["a"].Backup(ctx, saved); err != nil {
			t.Fatal(err)
		}
		g.StopAll()
		g.wipe("ab")
		g.Init("a")
		g.startTogether("ab")
		g.Leader()
		b, err := g.Nodes["a"].ReadBackup(saved)
		if err == nil {
			_, err = g.Nodes["a"].Restore(ctx, b, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		_, stop := g.startOld("def")
		defer stop()
		time.Sleep(10 * time.Second)
		g.wantSuperseded("ab")
	})
}

func TestNewerClusterStopsForAQuorumThatItCannotReach(t *testing.T) {
	inGrownCluster(t, 1, "abc", nil, func(t *testing.T, g grown) {
		g.wipe("a")
		g.cut("a", "bc")
		g.Init("a")
		writeNumbered(t, g.Start("a"), "new", 1)
		g.Net.HealAll()
		g.cut("a", "b")
		time.Sleep(10 * time.Second)
		g.wantSuperseded("a")
	})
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
		g.Init("a")
		writeNumbered(t, g.Start("a"), "new", 1)
		g.Net.HealAll()
		g.Net.Isolate("b")
		time.Sleep(30 * time.Second)
		writeNumbered(t, g.Nodes["a"], "new", 2)
	})
}

// Two machines of three boot from their old disks, which are a minority of the old cluster.
func TestMemberWaitsBesideOldDisksWithoutAQuorum(t *testing.T) {
	inGrownCluster(t, 3, "abcde", nil, func(t *testing.T, g grown) {
		old := maps.Clone(g.Disks)
		g.wipe("abcde")
		g.startTogether("abc")
		sharedIdentity(g.Virtual)
		for _, disks := range []map[string]*testcluster.Disk{old, maps.Clone(g.Disks)} {
			g.Stop("b")
			g.Stop("c")
			g.Disks["b"], g.Disks["c"] = disks["b"], disks["c"]
			g.startTogether("bc")
			time.Sleep(20 * time.Second)
		}
		writeNumbered(t, g.Nodes["a"], "new", 1)
	})
}

// The peer list of a describes the old cluster, of whose five voters two return.
func TestOldDisksWithoutAQuorumDoNotStopAMemberThatListsThem(t *testing.T) {
	inGrownCluster(t, 3, "abcde", nil, func(t *testing.T, g grown) {
		g.StopAll()
		g.wipe("a")
		listed := slices.Clone(g.Peers)
		g.Peers = listed[:1]
		g.Init("a")
		g.startTogether("ax")
		sharedIdentity(g.Virtual)
		g.Stop("a")
		g.Peers = listed
		g.startTogether("bc")
		g.Start("a")
		time.Sleep(20 * time.Second)
		writeNumbered(t, g.Nodes["a"], "new", 1)
	})
}
