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
	// cachedEntries is the most recent entries that are kept in memory for
	// followers. An entry is at most a few MiB, and mostly a few KiB.
	cachedEntries = 128
	// lockWait is how long Open waits for a predecessor that is just ending.
	lockWait = time.Second
)

// stores are the engine's three stores and what closes them. The log is, from
// the engine down: snapshotLog, a cache of recent entries, parallelLog, logStore,
// mappedStore, the file.
type stores struct {
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	close     func() error

	// stored, parallel and covered are within logs.
	stored   *logStore
	parallel *parallelLog
	covered  *snapshotLog
	// checked is snapshots, once it is guarded.
	checked *snapshotStore
}

// openStores opens in the data folder what engine does not bring along, and
// puts the guards around it.
func (n *Node) openStores(engine *Engine) (*stores, error) {
	dir := n.cfg.Dir
	s := &stores{logs: engine.Logs, stable: engine.Stable, snapshots: engine.Snapshots, close: func() error { return nil }}
	if s.snapshots == nil {
		snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, allSnapshots, n.engineLog)
		if err != nil {
			return nil, fmt.Errorf("snapshots: %w", err)
		}
		s.snapshots = snapshots
	}
	folder := ""
	if engine.Snapshots == nil {
		folder = dir
	}
	from, err := readSnapshots(s.snapshots, formationOf(n.identity.Members), folder)
	if err != nil {
		return nil, err
	}
	if s.logs == nil || s.stable == nil {
		n.room.log = filepath.Join(dir, n.cfg.Storage.name())
		if err := s.openLog(n.cfg.Storage, dir, from, n.identity.Formed, n.log); err != nil {
			return nil, err
		}
		// The log is ours now, and so are the snapshots.
		if err := removeUnfinished(folder); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	if err := s.guard(from, folder, n.cfg.memoryShare(8*fsm.MaxCommandBytes, 8, cachedEntries), n.fail, n.roomForSnapshot); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// openLog opens the log and the stable state in the data folder.
func (s *stores) openLog(storage *Storage, dir string, from snapshots, formed bool, log hclog.Logger) error {
	if storage == nil {
		return s.openBolt(filepath.Join(dir, logFile), from, formed, log)
	}
	store, err := storage.open(dir, from, formed, log)
	if err != nil {
		return errors.Join(from.damage, err)
	}
	s.take(&mappedStore{below: store, path: filepath.Join(dir, storage.Name)}, store.Close)
	return nil
}

// take uses a store for what was not brought along.
func (s *stores) take(store LogStore, closeIt func() error) {
	if s.logs == nil {
		s.logs = store
	}
	if s.stable == nil {
		s.stable = store
	}
	s.close = closeIt
}

// openBolt opens the file that holds both the log and the stable state. A file
// that is damaged is found here, and not by a crash of the process later. One
// that a first start did not finish is made anew: the engine has never run on
// it, and it may name other members.
func (s *stores) openBolt(path string, from snapshots, formed bool, log hclog.Logger) error {
	err := checkLog(path, from.index)
	if !formed && !errors.Is(err, ErrInUse) {
		err = removeFile(path)
	}
	if err != nil {
		return errors.Join(from.damage, err)
	}
	unlock, err := shrinkLog(path, shrunkFrom)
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
	mapped := &mappedStore{below: bolt, path: path}
	s.take(mapped, func() error { return errors.Join(mapped.Close(), unlock()) })
	return nil
}

// viewBolt opens that file and changes nothing in it.
func viewBolt(path string) (LogStore, error) {
	// A file whose structure is wrong must not be opened: see boltcheck.go.
	if err := catchFaults(func() error { return checkPages(path) }); err != nil {
		return nil, boltError(path, err)
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(true)})
	if err != nil {
		return nil, boltError(path, err)
	}
	return bolt, nil
}

// removeFile removes a file that may not be there.
func removeFile(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// boltOptions leaves the list of free pages in memory: written with each
// transaction, it has made large stores slow in every system that kept it.
func boltOptions(readOnly bool) *bbolt.Options {
	return &bbolt.Options{
		Timeout:        lockWait,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
		ReadOnly:       readOnly,
	}
}

// guard wraps the stores for the engine.
func (s *stores) guard(from snapshots, folder string, cached int, failed func(error), room func() error) error {
	latch := &latch{failed: failed}
	s.stable = &stableStore{StableStore: s.stable, latch: latch}
	stored, err := newLogStore(s.logs, latch)
	if err != nil {
		return err
	}
	parallel := &parallelLog{LogStore: stored, latch: latch}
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
	s.stored, s.parallel, s.covered, s.logs = stored, parallel, covered, covered
	s.checked = &snapshotStore{
		SnapshotStore: s.snapshots, log: covered, latch: latch, room: room,
		damaged: from.damaged, founders: from.founders, dir: folder,
	}
	s.checked.verified.Store(from.verified)
	s.snapshots = s.checked
	list, err := s.snapshots.List()
	if len(list) > 0 {
		covered.made.Store(&snapshotMade{at: time.Now(), bytes: int(list[0].Size)})
	}
	return err
}

// entries returns how many entries the log has, 0 when it cannot tell.
func (s *stores) entries() uint64 {
	first, last, err := s.covered.bounds()
	if err != nil || first == 0 {
		return 0
	}
	return last - first + 1
}

// boltError explains why the log file cannot be opened, unless err is nil.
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
