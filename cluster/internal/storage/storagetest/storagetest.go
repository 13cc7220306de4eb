// Package storagetest opens stores in memory for the tests of other components.
package storagetest

import (
	"cmp"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm/protocol"
)

// Open opens stores in which opt's missing stores are in memory, and closes them when the test ends.
func Open(t testing.TB, opt storage.Options) *storage.Stores {
	t.Helper()
	opt.Logs = cmp.Or[raft.LogStore](opt.Logs, raft.NewInmemStore())
	opt.Stable = cmp.Or[raft.StableStore](opt.Stable, raft.NewInmemStore())
	opt.Snapshots = cmp.Or[raft.SnapshotStore](opt.Snapshots, raft.NewInmemSnapshotStore())
	opt.CachedEntries = 8
	if opt.IsLeader == nil {
		opt.IsLeader = func() bool { return false }
	}
	if opt.OnFailure == nil {
		opt.OnFailure = func(error) {}
	}
	stores, err := storage.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stores.Close() })
	return stores
}

// Queued returns the stores of a leader that has accepted the entry with index 1, but not written
// it yet. The write ends with the error that is sent to finish.
func Queued(t testing.TB) (stores *storage.Stores, entry *raft.Log, finish chan<- error) {
	t.Helper()
	disk := heldLog{raft.NewInmemStore(), make(chan error)}
	stores = Open(t, storage.Options{Logs: disk, IsLeader: func() bool { return true }})
	entry = &raft.Log{Index: 1, Term: 1, Data: protocol.EncodeEntry(nil)}
	if err := stores.Logs().StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	return stores, entry, disk.finish
}

type heldLog struct {
	raft.LogStore
	finish chan error
}

func (l heldLog) StoreLogs(logs []*raft.Log) error {
	if err := <-l.finish; err != nil {
		return err
	}
	return l.LogStore.StoreLogs(logs)
}
