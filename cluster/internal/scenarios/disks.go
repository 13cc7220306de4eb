package scenarios

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
)

// OnDisk gives the members of a virtual-time cluster real data directories.
func OnDisk(t *testing.T) (tune func(*cluster.Config), dir func(id string) string) {
	root := t.TempDir()
	dir = func(id string) string { return filepath.Join(root, id) }
	return func(cfg *cluster.Config) {
		cfg.Tune, cfg.Dir = nil, dir(cfg.ID)
	}, dir
}

// FailingDisk is a store whose writes fail once it is full.
type FailingDisk struct {
	*raft.InmemStore
	Full  atomic.Bool
	Cause error
	// Left is how many more writes succeed once the disk is full.
	Left int
	// Hang, if not nil, blocks writes until it is closed.
	Hang atomic.Pointer[chan struct{}]
}

func (d *FailingDisk) write(change func() error) error {
	if hang := d.Hang.Load(); hang != nil {
		<-*hang
	}
	if d.Full.Load() {
		if d.Left == 0 {
			return d.Cause
		}
		d.Left--
	}
	return change()
}

// StoreLogs implements raft.LogStore.
func (d *FailingDisk) StoreLogs(logs []*raft.Log) error {
	return d.write(func() error { return d.InmemStore.StoreLogs(logs) })
}

// StoreLog overrides the embedded store's method, which would bypass StoreLogs.
func (d *FailingDisk) StoreLog(log *raft.Log) error { return d.StoreLogs([]*raft.Log{log}) }

// Set also receives the terms, because a node stores them as checksummed values.
func (d *FailingDisk) Set(key, value []byte) error {
	return d.write(func() error { return d.InmemStore.Set(key, value) })
}

// OnFailingDisks gives each node its own FailingDisk, keyed by ID.
func OnFailingDisks() (tune func(*cluster.Config), disks map[string]*FailingDisk) {
	disks = make(map[string]*FailingDisk)
	return func(cfg *cluster.Config) {
		disk := &FailingDisk{InmemStore: raft.NewInmemStore()}
		disks[cfg.ID] = disk
		cfg.Tune = func(e *cluster.Engine) { e.Logs, e.Stable, e.Snapshots = disk, disk, raft.NewInmemSnapshotStore() }
	}, disks
}

// HangLeaderDisk hangs the leader's disk and blocks Raft on it until letGo is called. It uses a
// membership change, because ordinary writes are stored asynchronously.
func HangLeaderDisk(v *testcluster.Virtual, disks map[string]*FailingDisk) (leader string, letGo func()) {
	v.T.Helper()
	leader = v.Leader()
	hang := make(chan struct{})
	disks[leader].Hang.Store(&hang)
	if err := v.Nodes[leader].DemoteMember(testcluster.Within(v.T, time.Second), v.OtherThan(leader)); err == nil {
		v.T.Error("a change of the members was acknowledged that is not stored")
	}
	return leader, func() { close(hang) }
}

// HangDisk hangs a follower's disk during a write, until letGo is called.
func HangDisk(v *testcluster.Virtual, disk *FailingDisk) (letGo func()) {
	hang := make(chan struct{})
	disk.Hang.Store(&hang)
	v.Set(v.Leader(), 1)
	return func() { close(hang) }
}

// MeasureDiskBy replaces the measurement of free disk space.
func MeasureDiskBy(cfg *cluster.Config, free func() uint64) { testhook.MeasureDiskBy(cfg, free) }
