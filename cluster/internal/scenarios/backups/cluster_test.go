package backups

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var x = tree.Path{"x"}

const mirrorToken = "a token that only these tests use"

func backingUp(to *backup.Archive) func(*cluster.Config) {
	return func(cfg *cluster.Config) { cfg.Backups = cluster.BackupConfig{To: to, Every: time.Minute} }
}

func set(t *testing.T, node *cluster.Node, path tree.Path, value any) uint64 {
	t.Helper()
	result, err := node.Apply(t.Context(), cluster.Set(path, value))
	check(t, err)
	return result.Revision
}

// revisions returns the revisions of the verified backups, the newest first.
func revisions(t *testing.T, store *faultyStore) (list []uint64) {
	for _, e := range must((&backup.Archive{Store: store.Dir}).List(t.Context())) {
		if e.Verified {
			list = append(list, e.Revision)
		}
	}
	return list
}

func wantRevisions(t *testing.T, store *faultyStore, want ...uint64) {
	t.Helper()
	if got := revisions(t, store); !slices.Equal(got, want) {
		t.Fatalf("the store has revisions %v, want %v", got, want)
	}
}

func TestOneNodeBacksUpWhatHasChangedAndAnotherTakesOver(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	store := newStore(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(2 * time.Minute)
		wantRevisions(t, store)
		node := c.Node(c.Followers()[0])
		if s := node.Status().Backup; s != (cluster.BackupStatus{Every: time.Minute}) {
			t.Errorf("before the first write: %+v", s)
		}
		set(t, node, x, 1)
		c.Advance(time.Second)
		set(t, node, x, 2)
		c.Advance(10 * time.Second)
		c.Kill(c.Leader())
		c.Advance(30 * time.Second)
		wantRevisions(t, store, 1) // the new leader keeps the schedule
		c.Advance(5 * time.Minute)
		wantRevisions(t, store, 2, 1)
		for _, id := range append(c.Followers(), c.Leader()) {
			if s := c.Node(id).Status().Backup; s.Revision != 2 || s.Age > 66*time.Second || time.Since(s.Taken) < 4*time.Minute || s.Problem != "" {
				t.Errorf("%s reports %+v for an unchanged state", id, s)
			}
		}

		check(t, os.Truncate(store.path(node.Status().Backup.Name), 20))
		c.Advance(time.Minute)
		wantRevisions(t, store, 2, 2, 1)
		revision := must(node.Apply(t.Context(), cluster.Expire(x, time.Hour))).Revision
		c.Advance(3 * time.Minute)
		wantRevisions(t, store, revision, 2, 2) // a lifetime is a change, and its countdown is not
		if mirror := c.Node(c.AddMirror()); mirror.Status().Backup != (cluster.BackupStatus{}) {
			t.Errorf("a mirror reports %+v", mirror.Status().Backup)
		}
	}, backingUp(&backup.Archive{Store: store, Recent: 3, Daily: -1}))
}

func TestFailingStoreIsReportedAndDelaysNoWrite(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, f := range tier.Pick([]fault{hangs}, []fault{unreachable, hangs, truncatesUploads}) {
		store, want := newStore(t), map[fault]string{unreachable: "refused", hangs: "no progress", truncatesUploads: "truncated"}[f]
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			leader, follower := c.Node(c.Leader()), c.Node(c.Followers()[0])
			set(t, leader, x, 0)
			c.Advance(time.Second)
			store.set(f)
			for i := range 20 {
				began := time.Now()
				if set(t, follower, x, i+1); time.Since(began) > 100*time.Millisecond {
					t.Fatalf("a write took %v", time.Since(began))
				}
				c.Advance(10 * time.Second)
			}
			wantRevisions(t, store, 1)
			if s := follower.Status().Backup; s.Revision != 1 || s.Age < 200*time.Second || !strings.Contains(s.Problem, want) {
				t.Errorf("status %+v, want %q", s, want)
			}
			if held := leader.WorkMemory().Snapshots; (held > 0) != (f == hangs) {
				t.Errorf("%q: the account has %d bytes for the backup", want, held)
			}
			for _, m := range leader.Metrics() {
				if least := map[string]float64{"gstate_backup_age_seconds": 200, "gstate_backup_failures_total": 1}[m.Name]; least > 0 && m.Samples[0].Value < least {
					t.Errorf("%s is %v", m.Name, m.Samples)
				}
			}
			store.set(healthy)
			c.Advance(3 * time.Minute)
			wantRevisions(t, store, 21)
			if s := follower.Status().Backup; s.Revision != 21 || s.Problem != "" {
				t.Errorf("status %+v after the store has recovered", s)
			}
		}, backingUp(&backup.Archive{Store: store, Recent: 1, Daily: -1}))
	}
}

// newCluster is three members with empty disks. Unlike those of clustertest, they need not become ready.
type newCluster struct {
	*testcluster.Virtual
	// nodes holds the members in the order of their IDs.
	nodes []*cluster.Node
}

func bootstrap(t *testing.T, configs ...cluster.BackupConfig) newCluster {
	return bootstrapNamed(t, "", configs...)
}

func bootstrapNamed(t *testing.T, name string, configs ...cluster.BackupConfig) newCluster {
	v := testcluster.New(t, 3, func(cfg *cluster.Config) {
		cfg.Cluster, cfg.MirrorToken, cfg.Backups = name, mirrorToken, configs[int(cfg.ID[0]-'a')%len(configs)]
	})
	t.Cleanup(v.StopAll)
	return newCluster{v, v.StartAll()}
}

// loseCluster backs up x = value, writes more, and returns the last revision of the lost cluster.
func loseCluster(t *testing.T, config cluster.BackupConfig, value any) uint64 {
	c := bootstrap(t, config)
	defer c.StopAll()
	check(t, c.nodes[0].WaitReady(t.Context()))
	set(t, c.nodes[0], x, value)
	time.Sleep(10 * time.Second)
	return set(t, c.nodes[0], x, "lost")
}

func wantRestored(t *testing.T, nodes []*cluster.Node, value any, lost uint64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, node := range nodes {
		state, err := node.Read(ctx)
		check(t, err)
		if item, _ := state.Get(x); !item.Value().Equal(must(tree.ValueOf(value))) || state.Revision() <= lost {
			t.Fatalf("%s has x = %.50s at revision %d, after %d", node.Status().ID, item.Value().String(), state.Revision(), lost)
		}
	}
}

func TestNewClusterRestoresBeforeItServes(t *testing.T) {
	t.Parallel()
	public, both := newKeys(t)
	for _, reason := range []string{"refused", "no age identity"} {
		synctest.Test(t, func(t *testing.T) {
			store := newStore(t)
			archive := &backup.Archive{Store: store, Cipher: public}
			config := cluster.BackupConfig{To: archive, RestoreFrom: archive}
			lost := loseCluster(t, config, "saved") // an empty store means a first start
			if lost != 2 {
				t.Errorf("the first cluster's second write has revision %d", lost)
			}
			withKey := config
			if reason == "refused" {
				store.set(unreachable)
				withKey.RestoreFrom = &backup.Archive{Store: store, Cipher: both}
			}
			c := bootstrap(t, config, config, withKey) // one member that can decrypt is enough
			time.Sleep(time.Minute)
			for _, node := range c.nodes {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				ready := node.WaitReady(ctx)
				_, read := node.Read(ctx)
				_, within := node.ReadWithin(ctx, time.Hour)
				_, local := node.ReadLocal()
				_, write := node.Apply(t.Context(), cluster.Set(x, "early"))
				for i, err := range []error{node.Status().NotReady, ready, read, within, write, local} {
					if !errors.Is(err, cluster.ErrNotReady) || err != local && !strings.Contains(err.Error(), reason) {
						t.Errorf("check %d: %v, want %q", i, err, reason)
					}
				}
				cancel()
			}
			if store.set(healthy); reason != "refused" { // the operator has the key
				file := must(os.Open(store.path(must(archive.List(t.Context()))[0].Name)))
				defer file.Close()
				must(c.nodes[1].Restore(t.Context(), must(cluster.ReadBackup(must(both.Decrypt(file)))), nil))
			}
			wantRestored(t, c.nodes, "saved", lost)
			time.Sleep(10 * time.Second)
			wantRevisions(t, store, c.nodes[0].Tree().Revision(), 1)
		})
	}
}

func TestLeaderRejectsWritesOfAMemberThatDoesNotRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		archive := &backup.Archive{Store: store}
		lost := loseCluster(t, cluster.BackupConfig{To: archive}, "saved")
		store.set(unreachable)
		c := bootstrap(t, cluster.BackupConfig{RestoreFrom: archive}, cluster.BackupConfig{})
		time.Sleep(10 * time.Second)
		check(t, c.nodes[1].TransferLeadership(t.Context(), "a"))
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if _, err := c.nodes[1].Apply(ctx, cluster.Set(x, "early")); err == nil {
			t.Fatal("the write was accepted")
		}
		store.set(healthy)
		wantRestored(t, c.nodes[:1], "saved", lost)
	})
}

// writeSeconds returns the total latency of the commands that a node has completed.
func writeSeconds(node *cluster.Node) float64 {
	metrics := node.Metrics()
	return metrics[slices.IndexFunc(metrics, func(m cluster.Metric) bool { return m.Name == "gstate_write_seconds" })].Samples[0].Value
}

func TestRestoreSurvivesTheCrashOfAnyMember(t *testing.T) {
	t.Parallel()
	large := map[string]any{}
	for i := range 8 {
		large[fmt.Sprint(i)] = strings.Repeat("x", 100<<10)
	}
	for victim := range tier.Pick(1, 3) {
		synctest.Test(t, func(t *testing.T) {
			store := newStore(t)
			archive := &backup.Archive{Store: store}
			lost := loseCluster(t, cluster.BackupConfig{To: archive}, large)
			// Only the victim can read the store until it has uploaded a part.
			others := &faultyStore{Dir: store.Dir}
			others.set(unreachable)
			configs := slices.Repeat([]cluster.BackupConfig{{RestoreFrom: &backup.Archive{Store: others}}}, 3)
			configs[victim].RestoreFrom = archive
			c := bootstrap(t, configs...)
			node := c.nodes[victim]
			c.DelayAll(10 * time.Millisecond)
			for deadline := time.Now().Add(time.Minute); writeSeconds(node) == 0; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatal("no part was uploaded")
				}
			}
			c.Net.Crash(node.Status().ID)
			node.Close()
			survivors := slices.Delete(slices.Clone(c.nodes), victim, victim+1)
			time.Sleep(10 * time.Second)
			if s := survivors[0].Status(); s.Ready || s.Revision > 0 {
				t.Fatalf("after the crash: %+v", s)
			}
			others.set(healthy)
			wantRestored(t, survivors, large, lost)
		})
	}
}

func TestRestoreFromLeavesAClusterWithDataAlone(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		set(t, c.Node("a"), x, 1)
		c.Advance(time.Second)
		revision := must(c.Node("a").Apply(t.Context(), cluster.Remove(x))).Revision
		for _, f := range []fault{healthy, unreachable} {
			store.set(f)
			for _, id := range c.IDs() {
				c.Kill(id)
			}
			for _, id := range c.IDs() {
				c.Restart(id)
			}
			c.Advance(10 * time.Second)
			if state := c.Converged(); state.Revision() != revision || !c.Node("a").Status().Ready {
				t.Fatalf("the cluster is at revision %d, want %d", state.Revision(), revision)
			}
		}
	}, func(cfg *cluster.Config) {
		cfg.Backups = cluster.BackupConfig{To: &backup.Archive{Store: store}, RestoreFrom: &backup.Archive{Store: store}}
	})
}

func TestAccidentalClusterDisplacesNoBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		archive := &backup.Archive{Store: store, Recent: 1, Daily: -1}
		lost := loseCluster(t, cluster.BackupConfig{To: archive}, "saved")
		config := cluster.BackupConfig{To: archive, Every: time.Second}
		write := func(c newCluster) (revision uint64) {
			for i := range 10 {
				revision = set(t, c.nodes[0], x, i)
				time.Sleep(2 * time.Second)
			}
			return revision
		}
		accident := bootstrap(t, config)
		write(accident)
		must(accident.nodes[0].Restore(t.Context(), cluster.Backup{Time: time.Now(), Tree: accident.nodes[0].Tree()}, nil)) // an import
		write(accident)
		wantRevisions(t, store, 1)
		if s := accident.nodes[0].Status().Backup; !strings.HasSuffix(s.Problem, "restore "+store.path(must(archive.List(t.Context()))[0].Name)) || s.Name != "" {
			t.Errorf("status %+v", s)
		}
		accident.StopAll()

		config.RestoreFrom = archive
		c := bootstrap(t, config)
		wantRestored(t, c.nodes, "saved", lost)
		wantRevisions(t, store, write(c), 1)
	})
}
