package logfile

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
)

// mappedStore converts faults to errors for a store that memory-maps its file, as bbolt does, also
// inside raft-wal. In such a store an unreadable sector raises SIGBUS and a corrupt page causes a
// panic. Either would crash the host process.
//
// The first fault is sticky, because it may have left a lock in the store held. Close may then
// block, as it does on a hung disk.
type mappedStore struct {
	inner Store
	path  string
	close func() error
	// check implements CheckFiles.
	check func() error
	// bolt is the file of a bbolt store, and otherwise nil.
	bolt  *os.File
	fault atomic.Pointer[error]
	// calls is read-locked during each call to inner.
	calls sync.RWMutex
}

// call runs one call to the underlying store, and converts a fault to an error.
func (s *mappedStore) call(call func() error) (err error) {
	s.calls.RLock()
	defer s.calls.RUnlock()
	if fault := s.fault.Load(); fault != nil {
		return *fault
	}
	if cause := CatchFaults(func() error { err = call(); return nil }); cause != nil {
		fault := fmt.Errorf("cannot read %s: the disk is failing or the file was modified: %w", s.path, cause)
		s.fault.Store(&fault)
		return fault
	}
	return err
}

// exclusively runs f while no call to the underlying store is in progress, unless there was a fault.
func (s *mappedStore) exclusively(f func() error) error {
	s.calls.Lock()
	defer s.calls.Unlock()
	fault := s.fault.Load()
	if fault != nil {
		return *fault
	}
	return f()
}

// readMapped is like mappedStore.call for a call that returns a value.
func readMapped[T any](s *mappedStore, call func() (T, error)) (result T, err error) {
	err = s.call(func() (err error) {
		result, err = call()
		return err
	})
	return result, err
}

// CheckFiles implements datadir.FileChecker.
func (s *mappedStore) CheckFiles() error { return s.check() }

// EraseDeleted implements datadir.Eraser.
func (s *mappedStore) EraseDeleted(step datadir.Step) error {
	if s.bolt != nil {
		return eraseFreePages(s, s.bolt, step)
	}
	return datadir.EraseDeleted(s.inner, step)
}

// The methods below implement Store.

func (s *mappedStore) FirstIndex() (uint64, error) { return readMapped(s, s.inner.FirstIndex) }

func (s *mappedStore) LastIndex() (uint64, error) { return readMapped(s, s.inner.LastIndex) }

func (s *mappedStore) GetLog(index uint64, entry *raft.Log) error {
	return s.call(func() error { return s.inner.GetLog(index, entry) })
}

func (s *mappedStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *mappedStore) StoreLogs(entries []*raft.Log) error {
	return s.call(func() error { return s.inner.StoreLogs(entries) })
}

func (s *mappedStore) DeleteRange(first, last uint64) error {
	return s.call(func() error { return s.inner.DeleteRange(first, last) })
}

func (s *mappedStore) Set(key, value []byte) error {
	return s.call(func() error { return s.inner.Set(key, value) })
}

func (s *mappedStore) Get(key []byte) ([]byte, error) {
	return readMapped(s, func() ([]byte, error) { return s.inner.Get(key) })
}

func (s *mappedStore) SetUint64(key []byte, value uint64) error {
	return s.call(func() error { return s.inner.SetUint64(key, value) })
}

func (s *mappedStore) GetUint64(key []byte) (uint64, error) {
	return readMapped(s, func() (uint64, error) { return s.inner.GetUint64(key) })
}

func (s *mappedStore) Close() error { return s.close() }
