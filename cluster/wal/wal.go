package wal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/go-hclog"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"example.com/gstate/cluster"
)

// folder is where the log is, in the data folder.
const folder = "raft.wal"

// segmentBytes is how large a part of the log is, each of which is a file that has its
// room from the beginning. The library's own 64 MiB are more than most logs of ours.
const segmentBytes = 8 << 20

// lockWait is how long a start waits for a predecessor that is just ending.
const lockWait = time.Second

// Storage selects the write-ahead log when assigned to [cluster.Config.Storage].
// The log is kept in the subdirectory raft.wal of the data directory. Opening it
// fails with [cluster.ErrInUse] if another node still holds it after 1 s, and with
// [cluster.ErrCorrupt] if it is damaged.
var Storage = &cluster.Storage{Name: folder, Open: open, View: view}

// open opens the log in a folder, and makes it if there is none.
func open(dir string, log hclog.Logger) (cluster.LogStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := checkLock(dir); err != nil {
		return nil, err
	}
	if err := recoverTail(dir); err != nil {
		return nil, err
	}
	meta := new(segmentList)
	wal, err := raftwal.Open(dir, raftwal.WithLogger(log), raftwal.WithMetaStore(meta), raftwal.WithSegmentSize(segmentBytes))
	if errors.Is(err, raftwal.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", cluster.ErrCorrupt, err)
	}
	if err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	return wal, nil
}

// segmentList is the library's file of that list, a memory map. The node makes errors of the
// faults within its own calls; a new segment is begun on a goroutine of the library.
type segmentList struct{ metadb.BoltMetaDB }

// CommitState implements types.MetaStore.
func (l *segmentList) CommitState(state types.PersistentState) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %s cannot be read: %v", cluster.ErrCorrupt, metadb.FileName, cause)
		}
	}()
	return l.BoltMetaDB.CommitState(state)
}

// view opens a copy of the log in a folder, since the library writes into what it
// opens.
func view(dir string) (cluster.LogStore, error) {
	if err := checkLock(dir); err != nil {
		return nil, err
	}
	copied, err := os.MkdirTemp("", "gstate-log-")
	if err != nil {
		return nil, err
	}
	if err = os.CopyFS(copied, os.DirFS(dir)); err == nil {
		var log cluster.LogStore
		if log, err = open(copied, hclog.NewNullLogger()); err == nil {
			return &viewed{log, copied}, nil
		}
	}
	return nil, errors.Join(err, os.RemoveAll(copied))
}

// viewed is a copy that ends with its use.
type viewed struct {
	cluster.LogStore
	dir string
}

// Close implements io.Closer.
func (v *viewed) Close() error { return errors.Join(v.LogStore.Close(), os.RemoveAll(v.dir)) }

// checkLock sees that nobody else has the log: the library would wait for ever.
func checkLock(dir string) error {
	path := filepath.Join(dir, metadb.FileName)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait, ReadOnly: true})
	if errors.Is(err, berrors.ErrTimeout) {
		return fmt.Errorf("%w: %s", cluster.ErrInUse, dir)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", cluster.ErrCorrupt, path, err)
	}
	return db.Close()
}
