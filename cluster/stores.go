package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"example.com/gstate/fsm"
)

const (
	// cachedEntries is how many recent entries are cached in memory for replication. An entry is at
	// most a few MiB, and usually a few KiB.
	cachedEntries = 128
	// lockWait is how long Open waits for an exiting process to release the log's file lock.
	lockWait = time.Second
)

// stores holds Raft's three stores and the function that closes them. The log's layers are, from
// Raft down: snapshotLog, a cache of recent entries, parallelLog, logStore, mappedStore, the file.
type stores struct {
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	close     func() error

	// logStore, parallel and covered are layers of logs.
	logStore    *logStore
	parallel    *parallelLog
	snapshotLog *snapshotLog
	// snapshotStore is snapshots with its concrete type. It is set by guard.
	snapshotStore *snapshotStore
}

// openStores opens the stores that Tune did not supply in the data directory, and wraps all stores.
func (n *Node) openStores(engine *Engine) (*stores, error) {
	dir := n.cfg.Dir
	s := &stores{logs: engine.Logs, stable: engine.Stable, snapshots: engine.Snapshots, close: func() error { return nil }}
	if s.snapshots == nil {
		snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, allSnapshots, n.raftLogger)
		if err != nil {
			return nil, fmt.Errorf("snapshots: %w", err)
		}
		s.snapshots = snapshots
	}
	subdir := ""
	if engine.Snapshots == nil {
		subdir = dir
	}
	from, err := readSnapshots(s.snapshots, bootstrapConfiguration(n.identity.Members), subdir)
	if err != nil {
		return nil, err
	}
	if s.logs == nil || s.stable == nil {
		n.disk.log = filepath.Join(dir, n.cfg.Storage.name())
		if err := s.openLog(n.cfg.Storage, dir, from, n.identity.Bootstrapped, n.log); err != nil {
			return nil, err
		}
		// This process now holds the log's lock, so no other process is writing a snapshot.
		if err := removeUnfinished(subdir); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	if err := s.wrap(from, subdir, n.cfg.memoryShare(8*fsm.MaxCommandBytes, 8, cachedEntries), n.tasks.Fail, n.checkSnapshotSpace); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// openLog opens the log and the stable store in the data directory.
func (s *stores) openLog(storage *Storage, dir string, from startupSnapshots, bootstrapped bool, log hclog.Logger) error {
	if storage == nil {
		return s.openBolt(filepath.Join(dir, logFile), from, bootstrapped, log)
	}
	store, err := storage.open(dir, from, bootstrapped, log)
	if err != nil {
		return errors.Join(from.damage, err)
	}
	s.take(&mappedStore{inner: store, path: filepath.Join(dir, storage.Name)}, store.Close)
	return nil
}

// take uses store as the log and as the stable store, except where Tune supplied one.
func (s *stores) take(store LogStore, closeIt func() error) {
	if s.logs == nil {
		s.logs = store
	}
	if s.stable == nil {
		s.stable = store
	}
	s.close = closeIt
}

// openBolt opens the file that holds both the log and the stable state. It verifies the file first,
// so that corruption does not crash the process later. The file of an interrupted first start is
// recreated: Raft has never run on it, and it may list other members.
func (s *stores) openBolt(path string, from startupSnapshots, bootstrapped bool, log hclog.Logger) error {
	err := checkLog(path, from.index)
	if !bootstrapped && !errors.Is(err, ErrInUse) {
		err = removeFile(path)
	}
	if err != nil {
		return errors.Join(from.damage, err)
	}
	unlock, err := shrinkLog(path, shrinkThreshold)
	if err != nil {
		log.Warn("failed to compact the log file", "error", err)
	}
	var bolt *raftboltdb.BoltStore
	err = catchFaults(func() (err error) {
		bolt, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(false)})
		return err
	})
	if err != nil {
		return errors.Join(boltError(path, err), unlock())
	}
	mapped := &mappedStore{inner: bolt, path: path}
	s.take(mapped, func() error { return errors.Join(mapped.Close(), unlock()) })
	return nil
}

// viewBolt opens the bbolt file read-only.
func viewBolt(path string) (LogStore, error) {
	// It is unsafe to open a file with a corrupt page structure; see boltcheck.go.
	if err := catchFaults(func() error { return checkPages(path) }); err != nil {
		return nil, boltError(path, err)
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(true)})
	if err != nil {
		return nil, boltError(path, err)
	}
	return bolt, nil
}

// removeFile removes a file, and succeeds if it does not exist.
func removeFile(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// boltOptions keeps bbolt's freelist in memory only. Writing it with every transaction is known to
// make large stores slow.
func boltOptions(readOnly bool) *bbolt.Options {
	return &bbolt.Options{
		Timeout:        lockWait,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
		ReadOnly:       readOnly,
	}
}

// wrap wraps the raw stores in the layers that Raft uses.
func (s *stores) wrap(from startupSnapshots, subdir string, cached int, failed func(error), room func() error) error {
	sticky := &stickyError{failed: failed}
	s.stable = &stableStore{StableStore: s.stable, sticky: sticky}
	stored, err := newLogStore(s.logs, sticky)
	if err != nil {
		return err
	}
	parallel := &parallelLog{LogStore: stored, sticky: sticky}
	closeBelow := s.close
	s.close = func() error {
		parallel.writing.Wait()
		return closeBelow()
	}
	cache, err := raft.NewLogCache(cached, parallel)
	if err != nil {
		return err
	}
	covered, err := newSnapshotLog(cache, from)
	if err != nil {
		return err
	}
	s.logStore, s.parallel, s.snapshotLog, s.logs = stored, parallel, covered, covered
	s.snapshotStore = &snapshotStore{
		SnapshotStore: s.snapshots, log: covered, sticky: sticky, checkSpace: room,
		damaged: from.damaged, initialMembers: from.initialMembers, dir: subdir,
	}
	s.snapshotStore.verified.Store(from.verified)
	s.snapshots = s.snapshotStore
	list, err := s.snapshots.List()
	if len(list) > 0 {
		covered.lastSnapshot.Store(&snapshotStats{at: time.Now(), bytes: int(list[0].Size)})
	}
	return err
}

// entries returns the number of entries in the log, or 0 on error.
func (s *stores) entries() uint64 {
	first, last, err := s.snapshotLog.bounds()
	if err != nil || first == 0 {
		return 0
	}
	return last - first + 1
}

// boltError wraps an error from opening the log file with its sentinel. It returns nil for nil.
func boltError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("%w: %s", ErrInUse, filepath.Dir(path))
	case errors.Is(err, ErrVersion):
		return fmt.Errorf("log %s: %w", path, err)
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch), errors.Is(err, ErrCorrupt):
		return fmt.Errorf("%w: log %s: %w; leave this member stopped and its data directory unchanged while a quorum of the others keeps running", ErrCorrupt, path, err)
	}
	return fmt.Errorf("log: %w", err)
}
