package wal

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/logfile"
)

// logDirName is the log's subdirectory of the data directory.
const logDirName = "raft.wal"

// segmentBytes is the size of a segment file, which is preallocated. raft-wal's default of 64 MiB exceeds
// the size of a typical gstate log.
const segmentBytes = 8 << 20

// lockWait is how long open waits for an exiting process to release the log.
const lockWait = time.Second

// Storage selects the write-ahead log when assigned to [cluster.Config.Storage].
// The log is kept in the subdirectory raft.wal of the data directory. Opening it
// fails with [cluster.ErrInUse] if another node still holds it after 1 s, and with
// [cluster.ErrCorrupt] if it is damaged. On Windows it fails with [errors.ErrUnsupported].
// [cluster.Inspect] reads it in place, and needs neither write access nor a temporary directory.
var Storage = &cluster.Storage{Name: logDirName, Open: open, View: view}

// open opens the log in dir, creating it if necessary.
func open(dir string, log hclog.Logger) (cluster.LogStore, error) {
	if runtime.GOOS == "windows" { // raft-wal fsyncs directories, which always fails there
		return nil, fmt.Errorf("%w: the wal log store does not run on Windows; use the default store", errors.ErrUnsupported)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := checkLock(dir); err != nil {
		return nil, err
	}
	if err := recoverTail(dir); err != nil {
		return nil, err
	}
	err := datadir.RemoveFile(filepath.Join(dir, erasingName)) // left by a crash
	if err != nil {
		return nil, err
	}
	s := new(store)
	files, err := openSegmentFiles(dir, s.noteFailure)
	if err != nil {
		return nil, err
	}
	meta := &metaStore{failed: s.noteFailure}
	s.WAL, err = raftwal.Open(dir, raftwal.WithLogger(log), raftwal.WithMetaStore(meta), raftwal.WithSegmentSize(segmentBytes),
		raftwal.WithSegmentFiler(segment.NewFiler(dir, files)))
	if errors.Is(err, raftwal.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", cluster.ErrCorrupt, err)
	}
	if err != nil {
		return nil, errors.Join(err, meta.Close(), files.close())
	}
	metaFile, err := os.Open(filepath.Join(dir, metadb.FileName))
	if err != nil {
		return nil, errors.Join(err, s.WAL.Close(), files.close())
	}
	files.reserve()
	s.files, s.metaFile = files, datadir.Track(metaFile)
	s.closeFiles = sync.OnceValue(func() error { return errors.Join(files.close(), s.metaFile.Close()) })
	return s, nil
}

// store is an open log. raft-wal only logs why it could not begin a segment, and fails the next append with
// ErrSealed. That error stops the node, so store replaces it with the cause.
type store struct {
	*raftwal.WAL
	files *segmentFiles
	// metaFile identifies the file of the metadata, whose own handle raft-wal does not expose.
	metaFile   *datadir.OpenFile
	closeFiles func() error
	failure    atomic.Pointer[error]
}

func (s *store) noteFailure(err error) { s.failure.Store(&err) }

// GetLog hides the deleted entries of the last segment, which raft-wal still reads. They may have been erased.
func (s *store) GetLog(index uint64, entry *raft.Log) error {
	err := s.WAL.GetLog(index, entry)
	first, firstErr := s.FirstIndex() // afterwards, in case of a concurrent deletion
	if firstErr == nil && index < first {
		return raft.ErrLogNotFound
	}
	return err
}

func (s *store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *store) StoreLogs(entries []*raft.Log) error {
	err := s.WAL.StoreLogs(entries)
	if cause := s.failure.Load(); cause != nil && errors.Is(err, raftwal.ErrSealed) {
		return *cause
	}
	return err
}

// CheckFiles implements datadir.FileChecker.
func (s *store) CheckFiles() error { return cmp.Or(s.metaFile.Check(), s.files.checkTail()) }

func (s *store) Close() error { return errors.Join(s.WAL.Close(), s.closeFiles()) }

// metaStore wraps raft-wal's memory-mapped metadata store to turn memory faults into errors. The node
// does that for its own calls, but raft-wal rotates segments on a separate goroutine.
type metaStore struct {
	metadb.BoltMetaDB
	// failed is called with an error of CommitState.
	failed func(error)
}

func (l *metaStore) CommitState(state types.PersistentState) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %s cannot be read: %v", cluster.ErrCorrupt, metadb.FileName, cause)
		}
		if err != nil {
			l.failed(fmt.Errorf("cannot record the log's segments: %w", err))
		}
	}()
	return l.BoltMetaDB.CommitState(state)
}

// checkLock fails if the log is already open elsewhere. raft-wal would wait for the lock forever.
func checkLock(dir string) error {
	db, err := openMeta(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return db.Close()
}

// openMeta opens the log's metadata read-only. Its shared lock excludes a running node.
func openMeta(dir string) (*bbolt.DB, error) {
	path := filepath.Join(dir, metadb.FileName)
	if info, err := os.Stat(path); err == nil && info.Size() == 0 {
		// bbolt would try to initialize the file, and return the system error of that write.
		return nil, fmt.Errorf("%w: %s is empty", cluster.ErrCorrupt, path)
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait, ReadOnly: true})
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, fmt.Errorf("%w: %s", cluster.ErrInUse, dir)
	}
	if err != nil {
		return nil, errs.Corrupt(fmt.Errorf("%s: %w", path, err))
	}
	return db, nil
}

var errReadOnly = errors.New("the log is open read-only")

// view opens the log in dir without modifying it. raft-wal has no read-only mode, and repairs any log
// that it opens, so it gets a file system and a metadata store that discard those repairs.
func view(dir string) (cluster.LogStore, error) { return viewLog(dir, true) }

// viewLog implements view. Without checkTail, damage to the last segment may silently end the log.
func viewLog(dir string, checkTail bool) (log cluster.LogStore, err error) {
	db, err := openMeta(dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if log == nil { // also after a panic on a corrupt page, which the caller recovers
			db.Close()
		}
	}()
	if checkTail {
		if _, _, err = readTail(dir); errors.Is(err, cluster.ErrCorrupt) {
			err = &logfile.DamageError{Err: err, ViewReadable: func() (logfile.Store, error) { return viewLog(dir, false) }}
		}
		if err != nil {
			return nil, err
		}
	}
	wal, err := raftwal.Open(dir, raftwal.WithLogger(hclog.NewNullLogger()), raftwal.WithMetaStore(readOnlyMeta{db}),
		raftwal.WithSegmentFiler(segment.NewFiler(dir, readOnlyFS{fs.New()})))
	if err != nil {
		return nil, errs.Corrupt(err)
	}
	return wal, nil
}

// readOnlyMeta is a types.MetaStore that reads the file of a metadb.BoltMetaDB.
type readOnlyMeta struct{ db *bbolt.DB }

func (m readOnlyMeta) Load(string) (state types.PersistentState, err error) {
	encoded, err := m.get(metadb.MetaBucket, []byte(metadb.MetaKey))
	if err == nil && encoded != nil {
		err = json.Unmarshal(encoded, &state)
	}
	if err != nil {
		return state, fmt.Errorf("%s: %w", metadb.FileName, err)
	}
	return state, nil
}

func (m readOnlyMeta) GetStable(key []byte) ([]byte, error) { return m.get(metadb.StableBucket, key) }

func (readOnlyMeta) CommitState(types.PersistentState) error { return nil }

func (readOnlyMeta) SetStable(_, _ []byte) error { return errReadOnly }

func (m readOnlyMeta) Close() error { return m.db.Close() }

// get returns a copy of the key's value, or nil if it has none.
func (m readOnlyMeta) get(bucket string, key []byte) (value []byte, err error) {
	err = m.db.View(func(tx *bbolt.Tx) error {
		found := tx.Bucket([]byte(bucket))
		if found == nil {
			return fmt.Errorf("bucket %q is missing", bucket)
		}
		value = bytes.Clone(found.Get(key))
		return nil
	})
	return value, err
}

// readOnlyFS is a types.VFS that changes no file.
type readOnlyFS struct{ types.VFS }

// Create replaces a last segment that a crash left uncreated.
func (readOnlyFS) Create(_, _ string, _ uint64) (types.WritableFile, error) {
	return readOnlyFile{emptyFile{}}, nil
}

func (readOnlyFS) Delete(_, _ string) error { return nil }

func (f readOnlyFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	return readOnlyFile{file}, nil
}

// readOnlyFile is a types.WritableFile that rejects writes.
type readOnlyFile struct{ types.ReadableFile }

func (readOnlyFile) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }

func (readOnlyFile) Sync() error { return errReadOnly }

// emptyFile is a types.ReadableFile without content.
type emptyFile struct{}

func (emptyFile) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }

func (emptyFile) Close() error { return nil }
