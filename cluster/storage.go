package cluster

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Storage is a backend for the Raft log and stable state (term and vote) in the
// data directory. See [Config].Storage and package cluster/wal.
type Storage struct {
	// Name is the backend's file or directory in Config.Dir. It must be the same at
	// every start.
	Name string
	// Open opens the store at path, creating it if it is missing. The node closes
	// it. The error must match ErrInUse if another process has the store open, and
	// ErrCorrupt if it is damaged.
	Open func(path string, log hclog.Logger) (LogStore, error)
	// View opens the store read-only for Inspect, with the same errors as Open.
	View func(path string) (LogStore, error)
}

// LogStore stores the Raft log and stable state. Every write must be durable when
// the call returns.
type LogStore interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

func (s *Storage) name() string {
	if s == nil {
		return logFile
	}
	return s.Name
}

// view opens the log for Inspect.
func (s *Storage) view(path string) (LogStore, error) {
	if s == nil {
		return viewBolt(path)
	}
	return s.View(path)
}

// open opens a member's log and reads all of it, so that corruption is detected at startup. As in
// openBolt, the log of an interrupted first start is deleted and recreated.
func (s *Storage) open(dir string, from startupSnapshots, bootstrapped bool, log hclog.Logger) (store LogStore, err error) {
	path := filepath.Join(dir, s.Name)
	err = catchFaults(func() (err error) {
		if store, err = s.Open(path, log); err == nil && bootstrapped {
			err = checkEntries(store, from.index)
		}
		return err
	})
	if err == nil && bootstrapped || errors.Is(err, ErrInUse) {
		return store, err
	}
	if store != nil {
		err = errors.Join(err, store.Close())
	}
	if bootstrapped {
		return nil, err
	}
	if err := os.RemoveAll(path); err != nil {
		return nil, err
	}
	return s.Open(path, log)
}
