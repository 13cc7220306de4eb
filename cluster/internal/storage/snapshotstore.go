package storage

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

	"example.com/gstate/cluster/internal/datadir"
)

// snapshotStore wraps the snapshot store for Raft. It reports each new snapshot to the log, and
// hides damaged ones. Raft would trust a damaged snapshot's metadata, or retry sending it forever.
type snapshotStore struct {
	raft.SnapshotStore
	log *snapshotLog
	// sticky is set if a write hangs. A write that fails aborts only its snapshot.
	sticky *stickyError
	// checkSpace returns an error if there is no disk space for a snapshot to grow.
	checkSpace func(bytes uint64) error
	// damaged holds the IDs of the snapshots found corrupt at startup, and unreadable the IDs of
	// those that have failed to open since.
	damaged    map[string]bool
	unreadable sync.Map
	// newestMissing is set if the newest snapshot is damaged or missing. The snapshotter then takes
	// another.
	newestMissing atomic.Bool
	// initialMembers is the configuration expected of a snapshot without a membersChecksumFile.
	initialMembers raft.Configuration
	// dir is the data directory, or empty if Tune supplied the store.
	dir string
	// verified holds the snapshot from which Raft starts, until Raft opens it.
	verified atomic.Pointer[verifiedSnapshot]
}

// SnapshotStats holds the metrics of a snapshot, whether taken locally or installed from the leader.
type SnapshotStats struct {
	At    time.Time
	Took  time.Duration
	Bytes int
}

// List implements raft.SnapshotStore. It fails if the newest snapshot is damaged or missing,
// because the log may not reach back to an older one.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	newest := uint64(0)
	if s.dir != "" {
		newest = s.log.newest()
	}
	list, err := s.SnapshotStore.List()
	list = slices.DeleteFunc(list, func(meta *raft.SnapshotMeta) bool {
		_, unreadable := s.unreadable.Load(meta.ID)
		return unreadable || s.damaged[meta.ID]
	})
	if newest > 0 && (len(list) == 0 || list[0].Index < newest) {
		s.newestMissing.Store(true)
		return nil, errors.Join(err, fmt.Errorf("the snapshot at entry %d is damaged or missing; taking a new one", newest))
	}
	return list, err
}

// Open implements raft.SnapshotStore. The first call comes from Raft's startup, and gets the
// content that was already verified. The underlying store would read the whole snapshot again.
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
		s.unreadable.Store(id, true)
	}
	return nil, nil, err
}

func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	defer s.sticky.watchdog(diskTimeout).Stop()
	below, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	sink := &snapshotSink{SnapshotSink: below, store: s, index: index, term: term, began: time.Now()}
	if s.dir != "" {
		if err := writeMembersChecksum(s.dir, sink.ID(), configuration, configurationIndex); err != nil {
			return nil, errors.Join(err, sink.Cancel())
		}
	}
	return sink, nil
}

// snapshotStride is how many bytes of a snapshot are written between free-space checks. It is also
// the lowest flush rate, in bytes per second, at which a disk does not count as hung.
const snapshotStride = 2 << 20

// snapshotSink is a snapshot that is being written. index and term identify its last entry.
type snapshotSink struct {
	raft.SnapshotSink
	store       *snapshotStore
	index, term uint64
	began       time.Time
	bytes       int
	ended       bool
}

func (s *snapshotSink) Write(data []byte) (int, error) {
	defer s.store.sticky.watchdog(diskTimeout).Stop()
	if (s.bytes+len(data))/snapshotStride > s.bytes/snapshotStride {
		if err := s.store.checkSpace(2 * snapshotStride); err != nil {
			return 0, err
		}
	}
	n, err := s.SnapshotSink.Write(data)
	s.bytes += n
	return n, err
}

func (s *snapshotSink) Close() error {
	return s.end(func() error {
		if err := s.SnapshotSink.Close(); err != nil {
			return errors.Join(err, s.discard())
		}
		return s.complete()
	})
}

func (s *snapshotSink) Cancel() error {
	return s.end(func() error { return errors.Join(s.SnapshotSink.Cancel(), s.discard()) })
}

// end runs only the first Close or Cancel, under a watchdog because both flush. Raft calls them
// again after the state machine has done so.
func (s *snapshotSink) end(how func() error) error {
	if s.ended {
		return nil
	}
	s.ended = true
	defer s.store.sticky.watchdog(diskTimeout + time.Duration(s.bytes/snapshotStride)*time.Second).Stop()
	return how()
}

// complete verifies a snapshot that is on disk, makes it the newest, and deletes superseded ones.
func (s *snapshotSink) complete() error {
	stats := &SnapshotStats{At: time.Now(), Took: time.Since(s.began), Bytes: s.bytes}
	if err := s.store.readBack(s.ID()); err != nil {
		return err
	}
	s.store.log.lastSnapshot.Store(stats)
	s.store.newestMissing.Store(false)
	if err := s.store.log.stored(s.index, s.term); err != nil {
		return err
	}
	return removeSuperseded(s.store.dir, s.ID())
}

// discard frees the disk space of an unfinished snapshot. After a failed write Raft's store leaves
// the file in place and open, so the file is truncated before it is removed.
func (s *snapshotSink) discard() error {
	if s.store.dir == "" {
		return nil
	}
	own := filepath.Join(s.store.dir, datadir.SnapshotsDir, s.ID()+unfinishedSuffix)
	_ = os.Truncate(filepath.Join(own, datadir.SnapshotStateFile), 0) // usually already deleted
	return os.RemoveAll(own)
}
