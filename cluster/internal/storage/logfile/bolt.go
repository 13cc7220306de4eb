package logfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/journal"
	"example.com/gstate/tree"
)

// lockWait is how long Open waits for an exiting process to release the log's file lock.
const lockWait = time.Second

// openBolt verifies the log and opens its bbolt file. It also compacts a file that is mostly free pages.
func openBolt(path string, snapshot uint64, bootstrapped bool, log hclog.Logger) (Store, error) {
	err := checkLog(path, snapshot, progress.Attached(log))
	if !bootstrapped && !errors.Is(err, errs.ErrInUse) {
		err = datadir.RemoveFile(path)
	}
	if err != nil {
		return nil, err
	}
	unlock, err := shrinkLog(path, shrinkFrom(datadir.FreeBytes(filepath.Dir(path))))
	if err != nil {
		log.Warn("failed to compact the log file", "error", err)
	}
	var bolt *raftboltdb.BoltStore
	var file *os.File
	options := boltOptions(false)
	options.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	err = CatchFaults(func() (err error) {
		bolt, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
		return err
	})
	if err != nil {
		return nil, errors.Join(boltError(path, err), unlock())
	}
	closeFile := func() error { return errors.Join(bolt.Close(), unlock()) }
	return &mappedStore{inner: bolt, path: path, bolt: file, close: closeFile, check: datadir.Track(file).Check}, nil
}

// viewBolt opens the bbolt file and its journal read-only.
func viewBolt(path string) (Store, error) {
	store, err := viewBoltWith(path, journal.View)
	if errors.Is(err, tree.ErrCorrupt) {
		err = &DamageError{Err: err, ViewReadable: func() (Store, error) { return viewBoltWith(path, journal.ViewReadable) }}
	}
	return store, err
}

func viewBoltWith(path string, view func(journal.Base, string) (*journal.Store, error)) (store Store, err error) {
	// It is unsafe to open a file with a corrupt page structure; see boltcheck.go.
	if err := CatchFaults(func() error { return checkPages(path) }); err != nil {
		return nil, boltError(path, err)
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(true)})
	if err != nil {
		return nil, boltError(path, err)
	}
	err = CatchFaults(func() (err error) {
		store, err = view(boltBase{bolt}, journalPath(path))
		return err
	})
	if err != nil {
		return nil, errors.Join(boltError(path, err), bolt.Close())
	}
	return store, nil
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

// boltError wraps an error from opening the log file with its sentinel. It returns nil for nil.
func boltError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("%w: %s", errs.ErrInUse, filepath.Dir(path))
	case errors.Is(err, tree.ErrVersion):
		return fmt.Errorf("log %s: %w", path, err)
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch), errors.Is(err, tree.ErrCorrupt):
		return fmt.Errorf("%w: log %s: %w; leave this member stopped and its data directory unchanged while a quorum of the others keeps running", tree.ErrCorrupt, path, err)
	}
	return fmt.Errorf("log: %w", err)
}
