package storage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/fsync"
)

const (
	// markInterval is how often a commit mark that has advanced is saved.
	markInterval = time.Second
	markBytes    = 8 + sha256.Size
)

// keyCommitMark holds the commit mark of a node without a data directory.
var keyCommitMark = []byte("CommitMark")

// unflushedStore is a stable store that can write without a flush, as the disks of package clustertest can.
type unflushedStore interface {
	SetUnflushed(key, value []byte) error
}

// CommitMark stores which entry a member applied last, because Raft does not store its commit index.
//
// The mark is saved in the background and apart from the log, so it can be old, damaged, or left over from
// another log. It therefore includes a hash of the entry and of the cluster's identity, and counts only
// if the log has that entry. By Raft's log matching property, all earlier entries are then committed too.
type CommitMark struct {
	stores *Stores
	dir    string
	// durable is set if the member serves reads from the marked state. Otherwise the mark must not cost an fsync.
	durable bool
	log     hclog.Logger
	// found is the entry that was marked at the start. Its index is 0 if there was none.
	found struct{ index, term uint64 }
	// unsaved is the last applied entry, until it is saved.
	unsaved atomic.Pointer[raft.Log]

	// saving is only ever try-locked, because its holder can be blocked on a hung disk.
	saving struct {
		sync.Mutex
		dirSynced, failing bool
	}
}

// OpenCommitMark reads the mark from the data directory, or from the stable store if dir is empty.
// It must be called before Raft starts.
func (s *Stores) OpenCommitMark(dir string, durable bool, log hclog.Logger) *CommitMark {
	m := &CommitMark{stores: s, dir: dir, durable: durable, log: log}
	stored, err := m.read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("failed to read the commit mark", "error", err)
	}
	if len(stored) < markBytes {
		return m
	}
	var entry raft.Log
	index := binary.BigEndian.Uint64(stored)
	if last, _ := s.LastStored(); index <= s.SnapshotIndex() || index > last || s.stored.GetLog(index, &entry) != nil {
		return m
	}
	if want, err := m.encode(&entry); err == nil && bytes.HasPrefix(stored, want) {
		m.found.index, m.found.term = index, entry.Term
	}
	return m
}

// Found returns the index that was marked at the start. It is 0 unless the log has that entry after the snapshot.
func (m *CommitMark) Found() uint64 { return m.found.index }

// InLog reports whether the log still has the entry that was marked at the start.
func (m *CommitMark) InLog() bool {
	var entry raft.Log
	return m.stores.stored.GetLog(m.found.index, &entry) == nil && entry.Term == m.found.term
}

// Advance records that entry has been applied. It does not block.
func (m *CommitMark) Advance(entry *raft.Log) {
	// A replay must not move the mark back. An earlier entry of a later term has replaced the marked one.
	if entry.Index > m.found.index || entry.Term > m.found.term {
		m.unsaved.Store(entry)
	}
}

// Run saves the mark periodically until ctx is done.
func (m *CommitMark) Run(ctx context.Context) {
	for ; ctx.Err() == nil; lifecycle.AwaitTick(ctx, markInterval) {
		m.Save()
	}
}

// Save writes the mark if it has advanced. It only logs a failure, because an old mark is still correct.
func (m *CommitMark) Save() {
	if !m.saving.TryLock() {
		return
	}
	defer m.saving.Unlock()
	entry := m.unsaved.Load()
	if _, failure := m.stores.stable.sticky.state(); entry == nil || failure != nil {
		return
	}
	mark, err := m.encode(entry)
	if err == nil {
		err = m.write(mark)
	}
	if err == nil {
		m.unsaved.CompareAndSwap(entry, nil)
	} else if !m.saving.failing {
		m.log.Warn("failed to save the commit mark; a restart without a quorum would find an older state", "error", err)
	}
	m.saving.failing = err != nil
}

func (m *CommitMark) encode(entry *raft.Log) ([]byte, error) {
	identity, err := m.stores.stable.Get(KeyIdentity)
	hash := sha256.New()
	for _, number := range []uint64{entry.Index, entry.Term, uint64(len(identity))} {
		hash.Write(binary.BigEndian.AppendUint64(nil, number))
	}
	hash.Write(identity)
	hash.Write(entry.Data)
	return hash.Sum(binary.BigEndian.AppendUint64(nil, entry.Index)), err
}

func (m *CommitMark) read() ([]byte, error) {
	if m.dir != "" {
		return os.ReadFile(filepath.Join(m.dir, datadir.CommitFile))
	}
	mark, _ := m.stores.stable.StableStore.Get(keyCommitMark) // a missing key is an error too
	return mark, nil
}

func (m *CommitMark) write(mark []byte) error {
	stable := m.stores.stable
	unflushed, mayOmitFlush := stable.StableStore.(unflushedStore)
	switch {
	case m.dir != "":
		return m.writeFile(mark)
	case m.durable:
		return stable.sticky.guard(func() error { return stable.StableStore.Set(keyCommitMark, mark) })
	case mayOmitFlush:
		return unflushed.SetUnflushed(keyCommitMark, mark)
	}
	return nil
}

// writeFile overwrites the mark in place. The mark fits into one sector, so a power loss leaves the old or the new one.
func (m *CommitMark) writeFile(mark []byte) error {
	file, err := os.OpenFile(filepath.Join(m.dir, datadir.CommitFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(mark, 0); err == nil && m.durable {
		if err = file.Sync(); err == nil && !m.saving.dirSynced {
			err = fsync.Dir(m.dir)
			m.saving.dirSynced = err == nil
		}
	}
	return errors.Join(err, file.Close())
}
