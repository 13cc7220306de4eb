package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotStore is the engine's view of the snapshots: it tells the log of each
// new one, and does not show those that were found damaged. The engine would
// believe what such a one says about itself, or try to send it for ever.
type snapshotStore struct {
	raft.SnapshotStore
	log *snapshotLog
	// damaged holds the ids of those that were at the start, and rotted of those that
	// could not be opened since.
	damaged map[string]bool
	rotted  sync.Map
	// missed says that the newest is one of them, or gone: the snapshotter takes another.
	missed atomic.Bool
	// founders are the members of a snapshot that has no seal.
	founders raft.Configuration
	// dir is the folder of the engine's own store, or empty.
	dir string
}

// snapshotMade is what is measured of a snapshot, one of this node's own or one of
// the leader's.
type snapshotMade struct {
	at    time.Time
	took  time.Duration
	bytes int
}

// List implements raft.SnapshotStore. Without the newest it lists none, since the log may
// not reach back to an older one.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	newest := uint64(0)
	if s.dir != "" {
		newest = s.log.newest()
	}
	list, err := s.SnapshotStore.List()
	list = slices.DeleteFunc(list, func(meta *raft.SnapshotMeta) bool {
		_, rotted := s.rotted.Load(meta.ID)
		return rotted || s.damaged[meta.ID]
	})
	if newest > 0 && (len(list) == 0 || list[0].Index < newest) {
		s.missed.Store(true)
		return nil, errors.Join(err, fmt.Errorf("the snapshot up to entry %d is damaged or gone, and another is taken", newest))
	}
	return list, err
}

// Open implements raft.SnapshotStore.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, source, err := s.SnapshotStore.Open(id)
	if err == nil {
		if err = s.recheck(meta); err == nil {
			return meta, &snapshotSource{source, meta}, nil
		}
		err = errors.Join(err, source.Close())
	}
	if s.dir != "" {
		s.rotted.Store(id, true)
	}
	return nil, nil, err
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	if s.dir != "" {
		if err := sealMembers(s.dir, sink.ID(), configuration, configurationIndex); err != nil {
			return nil, errors.Join(err, sink.Cancel())
		}
	}
	return &snapshotSink{SnapshotSink: sink, began: time.Now(), stored: func(made snapshotMade) error {
		if err := s.readBack(sink.ID()); err != nil {
			return err
		}
		s.log.made.Store(&made)
		s.missed.Store(false)
		if err := s.log.stored(index, term); err != nil {
			return err
		}
		return removeSuperseded(s.dir, sink.ID())
	}}, nil
}

// snapshotSink calls stored when the snapshot is complete.
type snapshotSink struct {
	raft.SnapshotSink
	began  time.Time
	bytes  int
	closed bool
	stored func(made snapshotMade) error
}

// Write implements raft.SnapshotSink.
func (s *snapshotSink) Write(data []byte) (int, error) {
	n, err := s.SnapshotSink.Write(data)
	s.bytes += n
	return n, err
}

// Close implements raft.SnapshotSink. The engine calls it again after the state machine.
func (s *snapshotSink) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	now := time.Now()
	return s.stored(snapshotMade{at: now, took: now.Sub(s.began), bytes: s.bytes})
}
