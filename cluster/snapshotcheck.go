package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

// snapshots is what a member has of them when it starts.
type snapshots struct {
	// index and term are those of the newest that can be read, 0 without one.
	// It is the one from which the engine starts.
	index, term uint64
	// newest is the index of the newest there is, and damage why it cannot be
	// read, nil if it can.
	newest uint64
	damage error
	// damaged are the ids of all that cannot be read.
	damaged map[string]bool
	// verified is the newest that can be read.
	verified *verifiedSnapshot
	// founders are the members of one that has no seal.
	founders raft.Configuration
}

// verifiedSnapshot is the content of a snapshot that was read to its end.
type verifiedSnapshot struct {
	meta *raft.SnapshotMeta
	fsm.Verified
}

// found adds one snapshot; problem is why it cannot be read.
func (s *snapshots) found(index, term uint64, problem error) {
	switch {
	case problem == nil && index >= s.index:
		s.index, s.term = index, term
	case problem != nil && index > s.newest:
		s.damage = problem
	}
	if s.newest = max(s.newest, index); s.index == s.newest {
		s.damage = nil
	}
}

// readSnapshots reads snapshots to their ends, the newest first, until one is good: that
// takes as long as starting from it. founders is the configuration of one that has no
// seal. dir is the folder of the engine's own store, or empty: that store passes over
// what it cannot list.
func readSnapshots(store raft.SnapshotStore, founders raft.Configuration, dir string) (snapshots, error) {
	all := snapshots{damaged: make(map[string]bool), founders: founders}
	list, err := store.List()
	if err != nil {
		return all, fmt.Errorf("snapshots: %w", err)
	}
	listed := make(map[string]bool)
	for _, meta := range list {
		listed[meta.ID] = true
		problem := all.check(store, meta, dir)
		all.damaged[meta.ID] = problem != nil
		index, term := meta.Index, meta.Term
		if named, of, ok := parseSnapshotID(meta.ID); ok {
			index, term = named, of
		}
		all.found(index, term, problem)
	}
	if dir == "" {
		return all, nil
	}
	return all, all.findUnlisted(dir, listed)
}

// findUnlisted adds the snapshots in the folder that the store has passed over.
func (s *snapshots) findUnlisted(dir string, listed map[string]bool) error {
	entries, err := os.ReadDir(filepath.Join(dir, snapshotsFolder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if index, term, ok := parseSnapshotID(entry.Name()); ok && !listed[entry.Name()] {
			s.found(index, term, fmt.Errorf("%w: snapshot %s: cannot read meta.json", ErrCorrupt, entry.Name()))
		}
	}
	return err
}

// removeUnfinished removes the snapshots that former processes have begun and not
// finished. The engine's store passes over them and keeps them for ever: a disk
// that was full when a snapshot was taken would stay so. The names of the others are flushed:
// a process may have ended before it did that, and the log is cut for them. dir may be empty.
func removeUnfinished(dir string) error {
	if dir == "" {
		return nil
	}
	entries, err := os.ReadDir(filepath.Join(dir, snapshotsFolder))
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == unfinishedSuffix {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, snapshotsFolder, entry.Name())))
		}
	}
	if err = errors.Join(err, syncFolder(filepath.Join(dir, snapshotsFolder))); err != nil {
		return fmt.Errorf("snapshots: %w", err)
	}
	return nil
}

// unfinishedSuffix is at the end of the name of a snapshot that is being written.
const unfinishedSuffix = ".tmp"

// stateFile has the content of a snapshot, in its folder.
const stateFile = "state.bin"

// snapshotsFolder is where the engine's store keeps them.
const snapshotsFolder = "snapshots"

// parseSnapshotID reads the name that the engine's store gives a snapshot:
// term, index and time. One that is not complete has another.
func parseSnapshotID(id string) (index, term uint64, ok bool) {
	var milliseconds uint64
	_, err := fmt.Sscanf(id, "%d-%d-%d", &term, &index, &milliseconds)
	return index, term, err == nil && id == fmt.Sprintf("%d-%d-%d", term, index, milliseconds)
}

// check returns what is wrong with a snapshot, or nil.
func (s *snapshots) check(store raft.SnapshotStore, meta *raft.SnapshotMeta, dir string) error {
	err := checkMeta(meta)
	if err == nil && dir != "" {
		err = checkMembers(meta, s.founders, filepath.Join(dir, snapshotsFolder, meta.ID))
	}
	if err == nil && s.verified == nil {
		s.verified, err = readContent(store, meta)
	}
	if err != nil {
		return fmt.Errorf("%w: snapshot %s: %w", ErrCorrupt, meta.ID, err)
	}
	return nil
}

// checkMeta checks what a snapshot's meta.json says against what is known from
// elsewhere, since the engine's store has no checksum over it.
func checkMeta(meta *raft.SnapshotMeta) error {
	if index, term, ok := parseSnapshotID(meta.ID); ok && (index != meta.Index || term != meta.Term) {
		return fmt.Errorf("meta.json has last entry %d of term %d, which does not match the snapshot's name", meta.Index, meta.Term)
	}
	if meta.Version != raft.SnapshotVersionMax || meta.ConfigurationIndex > meta.Index {
		return fmt.Errorf("meta.json has an invalid version (%d) or configuration index (%d)", meta.Version, meta.ConfigurationIndex)
	}
	return nil
}

// membersSeal is the file beside a snapshot's meta.json with the checksum of the
// members that it lists. A snapshot from before members could change has none, and
// lists the founders.
const membersSeal = "members.sum"

// checkMembers checks the members that a snapshot lists. dir is the snapshot's own.
func checkMembers(meta *raft.SnapshotMeta, founders raft.Configuration, dir string) error {
	seal, err := os.ReadFile(filepath.Join(dir, membersSeal))
	switch {
	case errors.Is(err, fs.ErrNotExist) && !reflect.DeepEqual(meta.Configuration, founders):
		return fmt.Errorf("meta.json lists members %v, expected %v", meta.Configuration.Servers, founders.Servers)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case string(seal) != sumMembers(meta.Configuration, meta.ConfigurationIndex):
		return fmt.Errorf("meta.json lists members %v at entry %d, which does not match the checksum in %s", meta.Configuration.Servers, meta.ConfigurationIndex, membersSeal)
	}
	return nil
}

// sumMembers returns the content of membersSeal.
func sumMembers(configuration raft.Configuration, index uint64) string {
	sum := crc32.Update(0, castagnoli, raft.EncodeConfiguration(configuration))
	return fmt.Sprintf("%08x\n", crc32.Update(sum, castagnoli, binary.BigEndian.AppendUint64(nil, index)))
}

// sealMembers writes membersSeal for a snapshot that has just been begun.
func sealMembers(dir, id string, configuration raft.Configuration, index uint64) error {
	path := filepath.Join(dir, snapshotsFolder, id+unfinishedSuffix, membersSeal)
	return writeDurably(path, []byte(sumMembers(configuration, index)))
}

// readBack checks a snapshot in the data folder that has just been written, before the log
// and older ones are given up for it, and removes one that is damaged. The engine's store
// compares the file with the checksum of what was written when it opens it.
func (s *snapshotStore) readBack(id string) error {
	if s.dir == "" {
		return nil
	}
	_, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		err = fmt.Errorf("snapshot %s failed verification after it was written: %w", id, err)
		return errors.Join(err, os.RemoveAll(filepath.Join(s.dir, snapshotsFolder, id)))
	}
	return content.Close()
}

// recheck checks the meta.json of a snapshot in the data folder once more, before another
// member is told what it says.
func (s *snapshotStore) recheck(meta *raft.SnapshotMeta) error {
	if s.dir == "" {
		return nil
	}
	own := filepath.Join(s.dir, snapshotsFolder, meta.ID)
	state, err := os.Stat(filepath.Join(own, stateFile))
	if err == nil && state.Size() != meta.Size {
		err = fmt.Errorf("state.bin has %d bytes, expected %d", state.Size(), meta.Size)
	}
	if err = errors.Join(err, checkMeta(meta), checkMembers(meta, s.founders, own)); err != nil {
		return fmt.Errorf("%w: snapshot %s: %w", ErrCorrupt, meta.ID, err)
	}
	return nil
}

// readContent reads the state, which says itself with which entry it ends. The
// engine counts its own entries, too, which the state machine does not see.
func readContent(store raft.SnapshotStore, meta *raft.SnapshotMeta) (*verifiedSnapshot, error) {
	_, content, err := store.Open(meta.ID)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	counted := &countingReader{source: content}
	state, err := verifySnapshot(counted)
	if err != nil {
		return nil, err
	}
	if counted.bytes != meta.Size {
		return nil, fmt.Errorf("state.bin has %d bytes, expected %d", counted.bytes, meta.Size)
	}
	if state.Index > meta.Index || state.Index == meta.Index && state.Term != meta.Term {
		return nil, fmt.Errorf("state.bin ends at entry %d of term %d, which does not match meta.json", state.Index, state.Term)
	}
	return &verifiedSnapshot{meta, state}, nil
}

// verifySnapshot reads the content of a snapshot, with all processors.
func verifySnapshot(content io.Reader) (fsm.Verified, error) {
	return fsm.VerifySnapshot(content, new(sync.WaitGroup))
}

// countingReader counts the bytes that were read.
type countingReader struct {
	source io.Reader
	bytes  int64
}

// Read implements io.Reader.
func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.bytes += int64(n)
	return n, err
}
