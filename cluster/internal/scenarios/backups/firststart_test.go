package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func restoringFrom(store backup.Store) cluster.BackupConfig {
	archive := &backup.Archive{Store: store}
	return cluster.BackupConfig{To: archive, RestoreFrom: archive}
}

// wantWaiting checks for each node that it stays unready and accepts no write, even as the leader.
func wantWaiting(t *testing.T, c newCluster, reason string) {
	t.Helper()
	time.Sleep(tier.Pick(5*time.Second, time.Minute))
	for _, node := range c.nodes {
		wantWaitingAsLeader(t, node, reason)
	}
}

// wantWaitingAsLeader makes node the leader, and checks that its status and a write give the reason.
func wantWaitingAsLeader(t *testing.T, node *cluster.Node, reason string) {
	t.Helper()
	check(t, node.TransferLeadership(t.Context(), node.Status().ID))
	time.Sleep(time.Second)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, write := node.Apply(ctx, cluster.Set(x, "early"))
	for _, err := range []error{node.Status().NotReady, write} {
		if !errors.Is(err, cluster.ErrNotReady) || !strings.Contains(err.Error(), reason) || !strings.Contains(err.Error(), "without --restore-from") {
			t.Fatalf("%s: %v, want %q", node.Status().ID, err, reason)
		}
	}
}

func TestOnlyAnEmptyStoreMeansAFirstStart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	// Each row changes a copy of the backups in ROOT/prod, and returns the store to restore from.
	remove := func(dir, pattern string) {
		for _, name := range must(filepath.Glob(filepath.Join(dir, pattern))) {
			check(t, os.Remove(name))
		}
	}
	mkdir := func(parts ...string) string {
		check(t, os.MkdirAll(filepath.Join(parts...), 0o700))
		return filepath.Join(parts...)
	}
	rename := func(prod, backup, prefix, suffix string) string {
		check(t, os.Rename(filepath.Join(prod, backup), filepath.Join(prod, prefix+backup+suffix)))
		remove(prod, "*.sha256")
		return prod
	}
	for name, test := range map[string]struct {
		store  func(root, prod, backup string) string
		reason string
	}{
		"backups one level deeper":  {func(root, _, _ string) string { return root }, "prod: name that location"},
		"backups two levels deeper": {func(root, _, _ string) string { return filepath.Dir(root) }, `holds "root/"`},
		"backups in a hidden directory": {func(root, prod, _ string) string {
			check(t, os.Rename(prod, filepath.Join(root, ".prod")))
			return root
		}, ".prod: name that location"},
		"backups one level higher":  {func(_, prod, _ string) string { return mkdir(prod, "new") }, "prod: name that location"},
		"backups two levels higher": {func(_, prod, _ string) string { return mkdir(prod, "a", "b") }, "prod: name that location"},
		"a mount point one level deeper": {func(root, prod, _ string) string {
			remove(prod, "*")
			return root
		}, `holds "prod/"`},
		"a missing directory":  {func(root, _, _ string) string { return filepath.Join(root, "prdo") }, "mount its volume"},
		"a file":               {func(_, prod, backup string) string { return filepath.Join(prod, backup) }, "listing the store"},
		"an unfinished upload": {func(_, prod, backup string) string { return rename(prod, backup, "", ".tmp") }, "unfinished upload"},
		"an unfinished rsync":  {func(_, prod, backup string) string { return rename(prod, backup, ".", ".Xa3f9b") }, "unfinished upload"},
		"a compressed backup":  {func(_, prod, backup string) string { return rename(prod, backup, "", ".gz") }, "no automatic backup"},
		"only a checksum": {func(_, prod, _ string) string {
			remove(prod, "*.gstate")
			return prod
		}, "unfinished upload"},
		"a foreign file": {func(root, _, _ string) string {
			check(t, os.WriteFile(filepath.Join(mkdir(root, "other"), "notes.txt"), nil, 0o600))
			return filepath.Join(root, "other")
		}, `holds "notes.txt"`},
		"a link to a missing volume": {func(root, _, _ string) string {
			check(t, os.Symlink(filepath.Join(root, "missing"), filepath.Join(mkdir(root, "other"), "current")))
			return filepath.Join(root, "other")
		}, `holds "current"`},
		"a backup that links to a missing volume": {func(root, prod, backup string) string {
			remove(prod, "*")
			check(t, os.Symlink(filepath.Join(root, "missing"), filepath.Join(prod, backup)))
			return prod
		}, "reading 2000"},
	} {
		t.Run(name, func(t *testing.T) {
			if strings.Contains(name, "link") {
				scenarios.SkipWithoutSymlinks(t)
			}
			synctest.Test(t, func(t *testing.T) {
				root := mkdir(t.TempDir(), "root")
				config := restoringFrom(backup.Dir(mkdir(root, "prod")))
				// The fast tier runs clusters for one row, and tests only the archive for the others.
				withClusters := tier.IsSlow() || name == "backups one level deeper"
				if withClusters {
					loseCluster(t, config, "saved")
				} else {
					must(save(t, config.To, 1, "saved"))
				}
				saved := must(config.To.List(t.Context()))[0]
				store := test.store(root, filepath.Join(root, "prod"), saved.Name)
				if _, err := load(t, &backup.Archive{Store: backup.Dir(store), Prefer: saved.Cluster}); err == nil || !strings.Contains(err.Error(), test.reason) {
					t.Fatalf("got %v, want %q", err, test.reason)
				}
				if !withClusters {
					return
				}
				c := bootstrap(t, restoringFrom(backup.Dir(store)))
				wantWaiting(t, c, test.reason)
				must(c.nodes[0].Restore(t.Context(), cluster.Backup{Tree: c.nodes[0].Tree()}, nil)) // the way out
				set(t, c.nodes[1], x, 1)
			})
		})
	}
}

func TestFirstStartNeedsNoManualStepAndLeavesNoFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loseCluster(t, restoringFrom(newStore(t)), "in a sibling directory")
		store := newStore(t)
		c := bootstrap(t, restoringFrom(store))
		for _, node := range c.nodes {
			check(t, node.WaitReady(t.Context()))
		}
		time.Sleep(time.Second)
		if left := must(os.ReadDir(string(store.Dir))); len(left) > 0 {
			t.Errorf("the store holds %v", left)
		}
		if revision := set(t, c.nodes[0], x, 1); revision != 1 {
			t.Errorf("the first write has revision %d", revision)
		}
	})
}

// stoppingStore is a directory as a process sees it that is killed after some operations: all later ones fail.
type stoppingStore struct {
	backup.Dir
	left      atomic.Int64
	readDelay time.Duration
}

func (s *stoppingStore) Put(ctx context.Context, name string, content io.Reader) error {
	if left := s.left.Add(-1); left == -1 {
		return errors.Join(errUnreachable, os.WriteFile(s.Locate(name+".tmp"), []byte("half"), 0o600))
	} else if left < 0 {
		return errUnreachable
	}
	return s.Dir.Put(ctx, name, content)
}

func (s *stoppingStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if time.Sleep(s.readDelay); s.left.Add(-1) < 0 {
		return nil, errUnreachable
	}
	return s.Dir.Get(ctx, name)
}

func (s *stoppingStore) Delete(ctx context.Context, name string) error {
	if s.left.Add(-1) < 0 {
		return errUnreachable
	}
	return s.Dir.Delete(ctx, name)
}

func TestBackupsContinueAfterAStopAtAnyPointOfAnUploadOrTheRetention(t *testing.T) {
	t.Parallel()
	// A backup is written and read back, then its checksum is, and then both files of the previous one are deleted.
	const operations = 6
	for _, done := range tier.Pick([]int64{2}, []int64{0, 1, 2, 3, 4, 5, operations}) {
		t.Run(fmt.Sprint(done), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := newStore(t)
				stopping := &stoppingStore{Dir: store.Dir}
				stopping.left.Store(4 + done)
				first := bootstrap(t, cluster.BackupConfig{To: &backup.Archive{Store: stopping, Recent: 1, Daily: -1}, Every: time.Minute})
				set(t, first.nodes[0], x, "first")
				time.Sleep(10 * time.Second)
				lost, want := set(t, first.nodes[0], x, "second"), "second"
				time.Sleep(time.Minute)
				first.StopAll()
				if done == 0 {
					want = "first"
				}
				for range 2 {
					c := bootstrap(t, restoringFrom(store))
					wantRestored(t, c.nodes, want, lost)
					time.Sleep(10 * time.Second)
					wantProblem(t, c.nodes[0], "")
					if lost = c.nodes[0].Tree().Revision(); revisions(t, store)[0] != lost {
						t.Fatalf("the store has revisions %v, want %d", revisions(t, store), lost)
					}
					c.StopAll()
				}
			})
		})
	}
}

func TestBackupWithoutAChecksumKeepsOtherClustersOutUnlessItIsTruncated(t *testing.T) {
	t.Parallel()
	for truncated, want := range map[bool]string{false: "another cluster", true: ""} {
		synctest.Test(t, func(t *testing.T) {
			store := newStore(t)
			config := cluster.BackupConfig{To: &backup.Archive{Store: store}}
			loseCluster(t, config, "saved")
			name := store.path(must(config.To.List(t.Context()))[0].Name)
			if check(t, os.Remove(name+".sha256")); truncated {
				check(t, os.Truncate(name, 20))
			}
			c := bootstrap(t, config)
			set(t, c.nodes[0], x, 1)
			time.Sleep(10 * time.Second)
			wantProblem(t, c.nodes[0], want)
		})
	}
}

func TestIntactBackupWithoutAChecksumIsNotSkipped(t *testing.T) {
	t.Parallel()
	public, both := newKeys(t)
	_, other := newKeys(t)
	store := newStore(t)
	must(save(t, &backup.Archive{Store: store}, 1, "older"))
	newer := must(save(t, &backup.Archive{Store: store, Cipher: public}, 2, "newer"))
	check(t, os.Remove(store.path(newer.Name+".sha256")))
	for _, cipher := range []backup.Cipher{nil, public, other} {
		if got, err := load(t, &backup.Archive{Store: store, Cipher: cipher}); !errors.Is(err, backup.ErrNoKey) {
			t.Errorf("without the key: loaded %q, %v", got, err)
		}
	}
	for _, cause := range []error{tree.ErrVersion, cluster.ErrQuota, cluster.ErrBusy} {
		_, skipped, err := (&backup.Archive{Store: store, Cipher: both}).Load(t.Context(), func(io.Reader, int64) error { return cause })
		if !errors.Is(err, cause) || len(skipped) > 0 {
			t.Errorf("%v: skipped %v, %v", cause, skipped, err)
		}
	}
}

func TestDevNodeReportsWhyItCannotRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		lost := loseCluster(t, restoringFrom(store), "saved")
		open := func() *cluster.Node {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			node, err := cluster.Open(ctx, cluster.Config{Dev: true, Backups: cluster.BackupConfig{RestoreFrom: &backup.Archive{Store: slowStore{store}}}})
			check(t, err)
			t.Cleanup(func() { node.Close() })
			return node
		}
		check(t, open().Status().NotReady) // Open waits for a restore that is merely slow
		store.set(unreachable)
		node := open()
		wantWaitingAsLeader(t, node, "connection refused")
		store.set(healthy)
		wantRestored(t, []*cluster.Node{node}, "saved", lost)
	})
}
