package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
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
	// latch is closed by a write that hangs. One that fails costs the snapshot alone.
	latch *latch
	// room returns why a snapshot may grow no more.
	room func() error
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
	// verified is the one from which the engine starts, until it has opened it.
	verified atomic.Pointer[verifiedSnapshot]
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
		return nil, errors.Join(err, fmt.Errorf("the snapshot at entry %d is damaged or missing; taking a new one", newest))
	}
	return list, err
}

// Open implements raft.SnapshotStore. The first call is that of the starting engine: what was
// verified for it is not opened again, for which the store below would read all of it.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if known := s.verified.Swap(nil); known != nil && known.meta.ID == id {
		return known.meta, &snapshotSource{io.NopCloser(new(bytes.Buffer)), known.meta, &known.Verified}, nil
	}
	meta, source, err := s.SnapshotStore.Open(id)
	if err == nil {
		if err = s.recheck(meta); err == nil {
			return meta, &snapshotSource{source, meta, nil}, nil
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
	defer s.latch.watchdog(diskPatience).Stop()
	below, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	sink := &snapshotSink{SnapshotSink: below, store: s, index: index, term: term, began: time.Now()}
	if s.dir != "" {
		if err := sealMembers(s.dir, sink.ID(), configuration, configurationIndex); err != nil {
			return nil, errors.Join(err, sink.Cancel())
		}
	}
	return sink, nil
}

// snapshotStride is after how many bytes of a snapshot the free room is looked at, and how many
// the slowest disk that does not hang is taken to flush in a second.
const snapshotStride = 2 << 20

// snapshotSink is a snapshot that is being written, up to the entry with index and term.
type snapshotSink struct {
	raft.SnapshotSink
	store       *snapshotStore
	index, term uint64
	began       time.Time
	bytes       int
	ended       bool
}

// Write implements raft.SnapshotSink.
func (s *snapshotSink) Write(data []byte) (int, error) {
	defer s.store.latch.watchdog(diskPatience).Stop()
	if (s.bytes+len(data))/snapshotStride > s.bytes/snapshotStride {
		if err := s.store.room(); err != nil {
			return 0, err
		}
	}
	n, err := s.SnapshotSink.Write(data)
	s.bytes += n
	return n, err
}

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	return s.end(func() error {
		if err := s.SnapshotSink.Close(); err != nil {
			return errors.Join(err, s.discard())
		}
		return s.complete()
	})
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	return s.end(func() error { return errors.Join(s.SnapshotSink.Cancel(), s.discard()) })
}

// end makes the first Close or Cancel, both of which flush. The engine calls them again after
// the state machine.
func (s *snapshotSink) end(how func() error) error {
	if s.ended {
		return nil
	}
	s.ended = true
	defer s.store.latch.watchdog(diskPatience + time.Duration(s.bytes/snapshotStride)*time.Second).Stop()
	return how()
}

// complete makes a snapshot that is on disk the newest.
func (s *snapshotSink) complete() error {
	made := &snapshotMade{at: time.Now(), took: time.Since(s.began), bytes: s.bytes}
	if err := s.store.readBack(s.ID()); err != nil {
		return err
	}
	s.store.log.made.Store(made)
	s.store.missed.Store(false)
	if err := s.store.log.stored(s.index, s.term); err != nil {
		return err
	}
	return removeSuperseded(s.store.dir, s.ID())
}

// discard gives the room of an unfinished snapshot back. After a failed write the engine's
// store leaves the file where it is, and open: so it is emptied first.
func (s *snapshotSink) discard() error {
	if s.store.dir == "" {
		return nil
	}
	own := filepath.Join(s.store.dir, snapshotsFolder, s.ID()+unfinishedSuffix)
	_ = os.Truncate(filepath.Join(own, stateFile), 0) // mostly it is gone
	return os.RemoveAll(own)
}
