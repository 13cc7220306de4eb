package logfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/journal"
)

// The journal's checkpoint is stored in bbolt as a marker entry that precedes the first real one.
// The marker looks like a command in an unknown format. A release that has no journal reads all
// entries when it opens, inspects or recovers a directory, and so refuses this one with ErrVersion.
//
// A marker has term 0. Its data is markerPrefix, the index of the first real entry, and the
// checkpoint. The prefix begins with an entry version that package fsm must never use.
const markerPrefix = "\xffjournal"

// marker describes the start of the log.
type marker struct {
	// index is the marker's own, and first is that of the first real entry, or 0. Any entries
	// between the two remain from an interrupted deletion.
	index, first uint64
	// checkpoint is nil if the log has no marker.
	checkpoint []byte
}

func (m marker) entry() *raft.Log {
	data := binary.LittleEndian.AppendUint64([]byte(markerPrefix), m.first)
	return ChecksummedEntry(&raft.Log{Index: m.index, Type: raft.LogCommand, Data: append(data, m.checkpoint...)})
}

func isMarker(entry *raft.Log) bool {
	return entry.Term == 0 && len(entry.Data) > len(markerPrefix)+8 && bytes.HasPrefix(entry.Data, []byte(markerPrefix))
}

// journalPath returns the path of the journal that belongs to the bbolt file at path.
func journalPath(path string) string { return filepath.Join(filepath.Dir(path), datadir.JournalFile) }

// openJournaled is Backend.OpenVerified for the default store: bbolt behind a journal.
func openJournaled(path string, snapshot uint64, bootstrapped bool, guard Guard, log hclog.Logger) (Store, error) {
	bolt, err := openBolt(path, snapshot, bootstrapped, log)
	if err != nil {
		return nil, err
	}
	store, err := journal.Open(boltBase{bolt}, journal.Options{Path: journalPath(path), Bytes: journal.DefaultBytes, Guard: guard, Log: log})
	if err != nil {
		return nil, errors.Join(boltError(path, err), bolt.Close())
	}
	return store, nil
}

// boltBase implements journal.Base, and hides the marker.
type boltBase struct{ Store }

// CheckFiles implements datadir.FileChecker.
func (b boltBase) CheckFiles() error { return datadir.CheckFiles(b.Store) }

// EraseDeleted implements datadir.Eraser.
func (b boltBase) EraseDeleted(step datadir.Step) error { return datadir.EraseDeleted(b.Store, step) }

func (b boltBase) marker() (marker, error) {
	index, err := b.Store.FirstIndex()
	if err != nil {
		return marker{}, err
	}
	var entry raft.Log
	if err = b.Store.GetLog(index, &entry); index == 0 && errors.Is(err, raft.ErrLogNotFound) {
		return marker{}, nil
	}
	if err != nil {
		return marker{}, fmt.Errorf("entry %d: %w", index, errs.Corrupt(err))
	}
	// A damaged marker must not pass for a real entry, or the journal would be ignored.
	if err := VerifyEntry(index, &entry); err != nil || !isMarker(&entry) {
		return marker{first: index}, err
	}
	data := entry.Data[len(markerPrefix):]
	return marker{index: index, first: binary.LittleEndian.Uint64(data), checkpoint: data[8:]}, nil
}

// FirstIndex implements journal.Base.
func (b boltBase) FirstIndex() (uint64, error) {
	m, err := b.marker()
	return m.first, err
}

// GetLog implements journal.Base. A concurrent deletion may have replaced the entry with a marker.
func (b boltBase) GetLog(index uint64, entry *raft.Log) error {
	err := b.Store.GetLog(index, entry)
	if err == nil && isMarker(entry) {
		return raft.ErrLogNotFound
	}
	return err
}

// Checkpoint implements journal.Base.
func (b boltBase) Checkpoint() ([]byte, error) {
	m, err := b.marker()
	return m.checkpoint, err
}

// Append implements journal.Base.
func (b boltBase) Append(entries []*raft.Log, checkpoint []byte) error {
	if checkpoint == nil {
		return b.StoreLogs(entries)
	}
	m, err := b.marker()
	if err != nil {
		return err
	}
	if m.first == 0 {
		m.first = entries[0].Index
	}
	if m.checkpoint == nil {
		m.index = m.first - 1
	}
	m.checkpoint = checkpoint
	return b.StoreLogs(append([]*raft.Log{m.entry()}, entries...))
}

// DeleteRange implements journal.Base. raftboltdb cannot write and delete in one transaction, so
// deleting a prefix takes two. The first replaces the prefix's last entry with a new marker, and
// has the old marker skip the prefix.
func (b boltBase) DeleteRange(first, last uint64) error {
	m, err := b.marker()
	if err != nil {
		return err
	}
	if m.checkpoint == nil || first > m.first {
		return b.Store.DeleteRange(first, last)
	}
	m.first = last + 1
	next := marker{index: last, first: m.first, checkpoint: m.checkpoint}
	if err := b.StoreLogs([]*raft.Log{m.entry(), next.entry()}); err != nil {
		return err
	}
	return b.Store.DeleteRange(m.index, next.index-1)
}

// DeleteCheckpoint implements journal.Base.
func (b boltBase) DeleteCheckpoint() error {
	m, err := b.marker()
	if err != nil || m.checkpoint == nil {
		return err
	}
	return b.Store.DeleteRange(m.index, m.first-1)
}
