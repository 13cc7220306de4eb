package storage

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/ctxutil"
)

// erasureSpace is the disk space that an erasure may take for a moment: a copy of one segment of package wal.
const erasureSpace = 8 << 20

// erasurePause is how many times as long as a step of an erasure the log is left alone afterwards.
const erasurePause = 4

// keyErasure holds the progress of the erasures in the stable store. Earlier releases ignore it.
var keyErasure = []byte("Erasure")

// ErasureRecord returns the last argument of SetErasureRecord, or nil.
func (s *Stores) ErasureRecord() ([]byte, error) { return s.stable.Get(keyErasure) }

// SetErasureRecord stores record durably. A failure stops the node.
func (s *Stores) SetErasureRecord(record []byte) error { return s.stable.set(keyErasure, record) }

// Restarted reports whether the log had more than its first entry when it was opened.
func (s *Stores) Restarted() bool { return s.stored.inherited > BootstrapIndex }

// OlderSnapshotIndex returns the last index that the older of the two snapshots covers, or 0 if there are fewer.
// In a data directory, a snapshot that is damaged or could not be deleted counts too. A store that Tune has supplied may
// keep any number of snapshots, so its two newest count, or its only one.
func (s *Stores) OlderSnapshotIndex() (uint64, error) {
	if s.snapshots.dir == "" {
		list, err := s.snapshots.List()
		if len(list) == 0 {
			return 0, err
		}
		return list[min(len(list), snapshotsKept)-1].Index, err
	}
	saved, err := SavedSnapshots(s.snapshots.dir)
	if len(saved) < snapshotsKept {
		return 0, err
	}
	return saved[len(saved)-1].Index, err
}

// CopyNewestSnapshot stores the newest snapshot a second time, which supersedes the older one. The snapshot lock must be held.
func (s *Stores) CopyNewestSnapshot(transport raft.Transport) error {
	list, err := s.snapshots.List()
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return raft.ErrNothingNewToSnapshot
	}
	meta, source, err := s.snapshots.Open(list[0].ID)
	if err != nil {
		return err
	}
	defer source.Close()
	sink, err := s.snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, transport)
	if err != nil {
		return err
	}
	_, err = io.CopyN(sink, source, meta.Size)
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// DeleteCovered deletes the entries up to last that precede the newest snapshot's last entry, whose term Raft
// reads. Unlike a compaction, it keeps no trailing entries. It deletes nothing and reports false if it must be
// repeated later, as when a reader of RetainFor still needs one of those entries.
func (s *Stores) DeleteCovered(last uint64) (deleted bool, err error) {
	s.WithSnapshotLock(func() {
		newest := s.log.newest()
		if newest == 0 || s.log.tainted() || s.SnapshotMissing() {
			return
		}
		last = min(last, newest-1)
		var first uint64
		first, err = s.log.FirstIndex()
		if err != nil {
			return
		}
		kept := s.log.retention.firstKept(first, last, uint64(s.log.lastSnapshot.Load().Bytes))
		if max(first, kept) <= last {
			return
		}
		deleted, err = true, s.log.deleteThrough(last)
	})
	return deleted, err
}

// EraseDeleted removes the bytes of deleted entries from the log's files, and the data of a divergence from the
// data directory. The log stays in use, and is blocked for at most a fifth of the time.
func (s *Stores) EraseDeleted(ctx context.Context) error {
	if s.snapshots.dir != "" {
		err := datadir.EraseDiverged(s.snapshots.dir)
		if err != nil {
			return err
		}
	}
	return datadir.EraseDeleted(s.file, func(part func() error) error {
		began := time.Now()
		err := s.runErasureStep(part)
		if err == nil && !ctxutil.Sleep(ctx, max(time.Millisecond, erasurePause*time.Since(began))) {
			return context.Cause(ctx)
		}
		return err
	})
}

// runErasureStep runs part, whose failure does not disable the stores, unless the disk is failing or nearly full.
func (s *Stores) runErasureStep(part func() error) error {
	_, err := s.stable.sticky.state()
	if err == nil {
		err = s.snapshots.checkSpace(erasureSpace)
	}
	if err != nil {
		return err
	}
	defer s.stable.sticky.watchdog(diskTimeout).Stop()
	return part()
}
