package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/testkit/descriptorstest"
)

func TestSnapshotWithoutDescriptorsLeavesNoFiles(t *testing.T) {
	for _, c := range []struct {
		step string
		free int
	}{{"create", 0}, {"create", 1}, {"close", 0}} {
		dir := t.TempDir()
		files, err := raft.NewFileSnapshotStoreWithLogger(dir, allSnapshots, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		store, release := &snapshotStore{sticky: new(stickyError), SnapshotStore: files, dir: dir}, func() {}
		if c.step == "create" {
			release = descriptorstest.Leave(t, c.free)
		}
		sink, err := store.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
		if c.step == "close" && err == nil { // the sink's own descriptor is enough to rename the snapshot, but not to finish
			release = descriptorstest.Leave(t, c.free)
			err = sink.Close()
		}
		release()
		if left, _ := os.ReadDir(filepath.Join(dir, datadir.SnapshotsDir)); err == nil || len(left) > 0 {
			t.Errorf("%+v: error %v, and %v are left", c, err, left)
		}
	}
}

func TestLackOfDescriptorsDoesNotCondemnASnapshot(t *testing.T) {
	dir, files := snapshotDir(t)
	log, err := newSnapshotLog(raft.NewInmemStore(), startupSnapshots{})
	if err != nil {
		t.Fatal(err)
	}
	store := &snapshotStore{sticky: new(stickyError), SnapshotStore: files, log: log, dir: dir, initialMembers: testMembers}
	before, err := store.List()
	if err != nil {
		t.Fatal(err)
	}
	release := descriptorstest.Leave(t, 0)
	_, _, openErr := store.Open(before[0].ID)
	release()
	if after, err := store.List(); openErr == nil || err != nil || len(after) != len(before) {
		t.Errorf("after %v, %d of %d snapshots are listed, error %v", openErr, len(after), len(before), err)
	}
}

// A subdirectory that cannot be listed for lack of descriptors ends the deletion halfway, as a kill does.
func TestInterruptedDeletionLeavesAnUnfinishedSnapshot(t *testing.T) {
	dir, _ := snapshotDir(t)
	saved, _ := SavedSnapshots(dir)
	old := filepath.Join(dir, datadir.SnapshotsDir, saved[1].Name)
	if err := os.Mkdir(filepath.Join(old, "obstacle"), 0o700); err != nil {
		t.Fatal(err)
	}
	release := descriptorstest.Leave(t, 0)
	err := removeSnapshot(old)
	release()
	if left, _ := SavedSnapshots(dir); err == nil || len(left) != 1 {
		t.Errorf("after %v, the snapshots are %v", err, left)
	}
	err = removeUnfinished(dir)
	if left, _ := os.ReadDir(filepath.Dir(old)); err != nil || len(left) != 1 {
		t.Errorf("a start leaves %v, error %v", left, err)
	}
}
