package wal_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// withCustom returns the storages and one whose files the node does not know.
func withCustom() map[string]*cluster.Storage {
	all := maps.Clone(storages)
	all["custom"] = &cluster.Storage{Name: wal.Storage.Name, View: wal.Storage.View, Open: func(path string, log hclog.Logger) (cluster.LogStore, error) {
		store, err := wal.Storage.Open(path, log)
		if err != nil {
			return nil, err
		}
		return struct{ cluster.LogStore }{store}, nil
	}}
	return all
}

// replaceByCopy replaces a file or directory without letting virtual time pass.
func replaceByCopy(t *testing.T, path string) {
	t.Helper()
	synctest.Wait()
	content, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path+".copy", content, 0o600)
	} else {
		err = os.CopyFS(path+".copy", os.DirFS(path))
	}
	if err := errors.Join(err, os.RemoveAll(path), os.Rename(path+".copy", path)); err != nil {
		t.Fatal(err)
	}
}

func expectRefusal(t *testing.T, node *cluster.Node, reason string) {
	t.Helper()
	if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"lost"}, 1); !errors.Is(err, cluster.ErrBusy) {
		t.Errorf("a write: %v, want ErrBusy", err)
	}
	scenarios.MustContain(t, node.Status().NotReady, []string{reason})
}

func TestNoWriteIsAcknowledgedIntoReplacedFiles(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct{ storage, pattern string }{
		{"bolt", ""}, {"bolt", "raft.db"}, {"bolt", "raft.journal"},
		{"wal", ""}, {"wal", "raft.wal/wal-meta.db"}, {"wal", "raft.wal/*.wal"}, {"custom", ""},
	} {
		t.Run(c.storage+" "+c.pattern, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, storage := filepath.Join(t.TempDir(), "data"), withCustom()[c.storage]
				for range 2 { // a new log, and one that was reopened
					node := openSingle(t, dir, storage)
					paths, _ := filepath.Glob(filepath.Join(dir, c.pattern))
					replaceByCopy(t, paths[len(paths)-1])
					expectRefusal(t, node, "needs a restart")
					time.Sleep(3 * time.Second)
					expectRefusal(t, node, "needs a restart")
					node.Close()
					if c.pattern == "raft.db" {
						return // a copy of that file alone is no log
					}
				}
			})
		})
	}
}

func TestMembersWithReplacedDirectoriesAreNoPartOfAQuorum(t *testing.T) {
	tier.Long(t)
	for replaced, acknowledged := range tier.Pick(map[string]bool{"a": true, "bc": false}, map[string]bool{"a": true, "b": true, "bc": false, "abc": false}) {
		tune, dir := scenarios.OnDisk(t)
		testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
			v.LeadBy("a")
			v.Set("a", 1)
			time.Sleep(100 * time.Millisecond)
			for _, id := range replaced {
				replaceByCopy(t, dir(string(id)))
			}
			if _, err := v.Nodes["c"].Set(testcluster.Within(t, 10*time.Second), tree.Path{"after"}, 1); (err == nil) != acknowledged {
				t.Errorf("with %s replaced, a write has error %v", replaced, err)
			}
			v.StopAll()
			v.StartAll()
			v.Set(v.Leader(), 2)
			v.Converged()
			if _, found := v.Nodes["a"].Tree().Get(tree.Path{"after"}); acknowledged && !found {
				t.Errorf("with %s replaced, the write is lost", replaced)
			}
		})
	}
}

func TestWritesResumeWhenTheSameFilesAreBack(t *testing.T) {
	for name, storage := range withCustom() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Chdir(t.TempDir())
				must := func(errs ...error) {
					t.Helper()
					if err := errors.Join(errs...); err != nil {
						t.Fatal(err)
					}
				}
				must(os.Mkdir("data", 0o700), os.Symlink("data", "link"))
				node := openSingle(t, "link", storage)
				for _, c := range []struct{ away, back func() error }{
					{func() error { return os.Rename("data", "away") }, func() error { return os.Rename("away", "data") }},
					{func() error { return os.Chdir("data") }, func() error { return os.Chdir("..") }},
					{func() error { return os.Remove("link") }, func() error { return errors.Join(os.Rename("data", "moved"), os.Symlink("moved", "link")) }},
				} {
					must(c.away())
					expectRefusal(t, node, "was deleted")
					must(c.back())
					time.Sleep(3 * time.Second)
					_, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1)
					must(err)
				}
			})
		})
	}
}

func TestBackgroundWorkWithoutDescriptorsIsQuietAndLeavesNoFiles(t *testing.T) {
	tier.Long(t)
	useDirs, dir := scenarios.OnDisk(t)
	var log scenarios.LogRecorder
	testcluster.Run(t, 1, func(cfg *cluster.Config) {
		useDirs(cfg)
		cfg.SnapshotAge = time.Second
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: renamedKeys{&log}, JSONFormat: true, Level: hclog.Warn})
	}, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 0)
		service := newGreedyService(t)
		for i := range 30 {
			service.take()
			v.Set("a", i+1)
			time.Sleep(10 * time.Second)
		}
		service.release()
		if lines := log.Take(); len(lines) == 0 || len(lines) > 15 {
			t.Errorf("five minutes have %d lines: %q", len(lines), lines)
		}
		if left, _ := filepath.Glob(filepath.Join(dir("a"), "snapshots", "*")); len(left) > 0 {
			t.Errorf("%d failed snapshots are left", len(left))
		}
		if time.Sleep(32 * time.Second); v.Nodes["a"].Status().SnapshotIndex == 0 {
			t.Error("with descriptors no snapshot is taken")
		}
	})
}

// renamedKeys gives hclog's lines the key that a LogRecorder reads.
type renamedKeys struct{ *scenarios.LogRecorder }

func (r renamedKeys) Write(line []byte) (int, error) {
	_, err := r.LogRecorder.Write([]byte(strings.Replace(string(line), `"@message"`, `"msg"`, 1)))
	return len(line), err
}
