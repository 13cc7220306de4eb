package world

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
)

// MemoryDisk is a node's in-memory storage, which survives restarts.
type MemoryDisk struct {
	logs      *raft.InmemStore
	Snapshots raft.SnapshotStore
	history   *cluster.MemoryHistory
}

// ResetDisk gives a node an empty disk.
func (w *World) ResetDisk(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.disks[id] = MemoryDisk{raft.NewInmemStore(), newMemorySnapshots(), new(cluster.MemoryHistory)}
}

// Disk returns a member's in-memory storage.
func (w *World) Disk(id string) MemoryDisk {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.disks[id]
}

// ForkDisk gives a member a clone of its disk for its next start. A running process keeps the original.
func (w *World) ForkDisk(id string) error {
	logs, snapshots, err := w.Disk(id).Clone()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.disks[id] = MemoryDisk{logs, snapshots, new(cluster.MemoryHistory)}
	return err
}

// stableKeys are the keys of the stable store that a restart reads. raft.InmemStore cannot list its keys.
var stableKeys = []string{
	"CurrentTerm", "LastVoteTerm", "LastVoteCand", "AdmittedTerm", "AdmittedIndex", "Identity", "BootstrapIdentity", "InitialAddresses", "Location",
}

// Clone is a volume snapshot of a disk that is in use. It reads the log backwards and the Raft snapshot
// last, so that a concurrent compaction leaves no gap.
func (d MemoryDisk) Clone() (*raft.InmemStore, raft.SnapshotStore, error) {
	logs, snapshots := raft.NewInmemStore(), newMemorySnapshots()
	var entries []*raft.Log
	index, err := d.logs.LastIndex()
	for entry := new(raft.Log); d.logs.GetLog(index, entry) == nil; index, entry = index-1, new(raft.Log) {
		entries = append(entries, entry)
	}
	slices.Reverse(entries)
	err = errors.Join(err, logs.StoreLogs(entries))
	for _, key := range stableKeys {
		if value, missing := d.logs.Get([]byte(key)); missing == nil {
			err = errors.Join(err, logs.Set([]byte(key), value))
		}
	}
	snapshots.complete.Store(d.Snapshots.(*memorySnapshots).complete.Load())
	return logs, snapshots, err
}
