package storage

import (
	"cmp"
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

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/fsync"
)

// startupSnapshots describes the snapshots that a member finds at startup.
type startupSnapshots struct {
	// index and term identify the newest readable snapshot, from which Raft starts. They are 0 if
	// there is none.
	index, term uint64
	// newest is the index of the newest snapshot, readable or not. damage is the reason that it is
	// unreadable, or nil.
	newest uint64
	damage error
	// damaged is true for the IDs of the unreadable snapshots.
	damaged map[string]bool
	// verified is the newest readable snapshot.
	verified *verifiedSnapshot
	// initialMembers is the configuration expected of a snapshot without a membersChecksumFile.
	initialMembers raft.Configuration
}

// verifiedSnapshot is a snapshot whose content has been read and verified in full.
type verifiedSnapshot struct {
	meta *raft.SnapshotMeta
	fsm.Verified
}

// record adds one snapshot. problem is the reason that it is unreadable, or nil.
func (s *startupSnapshots) record(index, term uint64, problem error) {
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

// readSnapshots verifies snapshots in full, newest first, until one is intact. That takes as long
// as restoring it. initialMembers is described at startupSnapshots.
// dir is the data directory if store is Raft's file store, and otherwise empty. It is scanned
// because that store silently skips the snapshots that it cannot list.
func readSnapshots(store raft.SnapshotStore, initialMembers raft.Configuration, dir string) (startupSnapshots, error) {
	all := startupSnapshots{damaged: make(map[string]bool), initialMembers: initialMembers}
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
		if namedIndex, namedTerm, ok := parseSnapshotID(meta.ID); ok && !lacksSnapshot(dir, meta.ID) {
			index, term = namedIndex, namedTerm
		}
		all.record(index, term, problem)
	}
	if dir == "" {
		return all, nil
	}
	return all, all.findUnlisted(dir, listed)
}

// lacksSnapshot reports whether a data directory has no snapshot of the name id. Such an ID is damaged, and
// its index could make a superseded snapshot look like the newest. dir may be empty.
func lacksSnapshot(dir, id string) bool {
	if dir == "" {
		return false
	}
	_, err := os.Stat(filepath.Join(dir, datadir.SnapshotsDir, id))
	return errors.Is(err, fs.ErrNotExist)
}

// findUnlisted records as damaged the snapshots in dir that the store did not list.
func (s *startupSnapshots) findUnlisted(dir string, listed map[string]bool) error {
	entries, err := os.ReadDir(filepath.Join(dir, datadir.SnapshotsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if index, term, ok := parseSnapshotID(entry.Name()); ok && !listed[entry.Name()] {
			// The store only logs why it skipped the snapshot, so read the file again for the cause.
			_, cause := os.ReadFile(filepath.Join(dir, datadir.SnapshotsDir, entry.Name(), "meta.json"))
			cause = cmp.Or(cause, errors.New("invalid content"))
			s.record(index, term, errs.Corrupt(fmt.Errorf("snapshot %s: cannot read meta.json: %w", entry.Name(), cause)))
		}
	}
	return err
}

// removeUnfinished deletes the incomplete snapshots of earlier processes. Raft's store skips them
// but never deletes them, so a disk that filled up during a snapshot would stay full. It also syncs
// the snapshots directory: a process may have crashed before doing so, and log compaction relies on
// the complete snapshots being durable. dir may be empty.
func removeUnfinished(dir string) error {
	if dir == "" {
		return nil
	}
	entries, err := os.ReadDir(filepath.Join(dir, datadir.SnapshotsDir))
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == unfinishedSuffix {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, datadir.SnapshotsDir, entry.Name())))
		}
	}
	if err = errors.Join(err, fsync.Dir(filepath.Join(dir, datadir.SnapshotsDir))); err != nil {
		return fmt.Errorf("snapshots: %w", err)
	}
	return nil
}

// unfinishedSuffix ends the directory name of a snapshot that is being written or deleted.
const unfinishedSuffix = ".tmp"

// parseSnapshotID parses the "term-index-time" name that Raft's file store gives a snapshot. ok is
// false for an unfinished snapshot.
func parseSnapshotID(id string) (index, term uint64, ok bool) {
	var milliseconds uint64
	_, err := fmt.Sscanf(id, "%d-%d-%d", &term, &index, &milliseconds)
	return index, term, err == nil && id == fmt.Sprintf("%d-%d-%d", term, index, milliseconds)
}

// check returns the reason that a snapshot is unreadable, or nil.
func (s *startupSnapshots) check(store raft.SnapshotStore, meta *raft.SnapshotMeta, dir string) error {
	err := checkMeta(meta)
	if err == nil && dir != "" {
		err = checkMembers(meta, s.initialMembers, filepath.Join(dir, datadir.SnapshotsDir, meta.ID))
	}
	if err == nil && s.verified == nil {
		s.verified, err = readContent(store, meta)
	}
	if err != nil {
		return unreadableSnapshot(dir, meta.ID, err)
	}
	return nil
}

// unreadableSnapshot returns the error for a snapshot that has failed a check. In a data directory, id comes from meta.json.
// If id is damaged, the system may reject it as a file name, and that cause would not count as corruption.
func unreadableSnapshot(dir, id string, cause error) error {
	if _, _, ok := parseSnapshotID(id); !ok && dir != "" {
		return errs.Corrupt(fmt.Errorf("snapshot %q: meta.json has an invalid ID", id))
	}
	return errs.Corrupt(fmt.Errorf("snapshot %s: %w", id, cause))
}

// checkMeta checks a snapshot's meta.json for consistency, because that file has no checksum.
func checkMeta(meta *raft.SnapshotMeta) error {
	if index, term, ok := parseSnapshotID(meta.ID); ok && (index != meta.Index || term != meta.Term) {
		return fmt.Errorf("meta.json has last entry %d of term %d, which does not match the snapshot's name", meta.Index, meta.Term)
	}
	if meta.Version != raft.SnapshotVersionMax || meta.ConfigurationIndex > meta.Index {
		return fmt.Errorf("meta.json has an invalid version (%d) or configuration index (%d)", meta.Version, meta.ConfigurationIndex)
	}
	return nil
}

// membersChecksumFile is the file next to meta.json that holds the checksum of the snapshot's
// configuration. Snapshots written before membership changes were supported lack it, and list the
// initial members.
const membersChecksumFile = "members.sum"

// checkMembers verifies a snapshot's configuration. dir is the snapshot's own directory.
func checkMembers(meta *raft.SnapshotMeta, initialMembers raft.Configuration, dir string) error {
	checksum, err := os.ReadFile(filepath.Join(dir, membersChecksumFile))
	switch {
	case errors.Is(err, fs.ErrNotExist) && !reflect.DeepEqual(meta.Configuration, initialMembers):
		return fmt.Errorf("meta.json lists members %v, expected %v", meta.Configuration.Servers, initialMembers.Servers)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case string(checksum) != membersChecksum(meta.Configuration, meta.ConfigurationIndex):
		return fmt.Errorf("meta.json lists members %v at entry %d, which does not match the checksum in %s", meta.Configuration.Servers, meta.ConfigurationIndex, membersChecksumFile)
	}
	return nil
}

// membersChecksum returns the content of membersChecksumFile.
func membersChecksum(configuration raft.Configuration, index uint64) string {
	sum := crc32.Update(0, logfile.Castagnoli, raft.EncodeConfiguration(configuration))
	return fmt.Sprintf("%08x\n", crc32.Update(sum, logfile.Castagnoli, binary.BigEndian.AppendUint64(nil, index)))
}

// writeMembersChecksum writes the membersChecksumFile of a snapshot that has just been created.
func writeMembersChecksum(dir, id string, configuration raft.Configuration, index uint64) error {
	path := filepath.Join(dir, datadir.SnapshotsDir, id+unfinishedSuffix, membersChecksumFile)
	return datadir.WriteFile(path, []byte(membersChecksum(configuration, index)))
}

// readBack verifies a newly written snapshot in the data directory before the log is compacted and
// older snapshots are deleted, and removes it if it is corrupt. Opening it is enough, because
// Raft's file store verifies the content's checksum in Open.
func (s *snapshotStore) readBack(id string) error {
	if s.dir == "" {
		return nil
	}
	_, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		err = fmt.Errorf("snapshot %s failed verification after it was written: %w", id, err)
		return errors.Join(err, removeSnapshot(filepath.Join(s.dir, datadir.SnapshotsDir, id)))
	}
	return content.Close()
}

// recheck verifies the meta.json of a snapshot in the data directory again, before the metadata is
// sent to another member.
func (s *snapshotStore) recheck(meta *raft.SnapshotMeta) error {
	if s.dir == "" {
		return nil
	}
	own := filepath.Join(s.dir, datadir.SnapshotsDir, meta.ID)
	state, err := os.Stat(filepath.Join(own, datadir.SnapshotStateFile))
	if err == nil && state.Size() != meta.Size {
		err = fmt.Errorf("state.bin has %d bytes, expected %d", state.Size(), meta.Size)
	}
	if err = errors.Join(err, checkMeta(meta), checkMembers(meta, s.initialMembers, own)); err != nil {
		return unreadableSnapshot(s.dir, meta.ID, err)
	}
	return nil
}

// readContent verifies a snapshot's content against meta.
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
	if err := checkContent(meta, state, counted.bytes); err != nil {
		return nil, err
	}
	return &verifiedSnapshot{meta, state}, nil
}

// checkContent compares a snapshot's state and its encoded size with meta. The state's last index may be
// lower than meta.Index, because the state machine does not see Raft's internal entries.
func checkContent(meta *raft.SnapshotMeta, state fsm.Verified, size int64) error {
	if size != meta.Size {
		return fmt.Errorf("state.bin has %d bytes, expected %d", size, meta.Size)
	}
	if state.Index > meta.Index || state.Index == meta.Index && state.Term != meta.Term {
		return fmt.Errorf("state.bin ends at entry %d of term %d, which does not match meta.json", state.Index, state.Term)
	}
	return nil
}

// verifySnapshot decodes and verifies a snapshot's content, using all CPUs.
func verifySnapshot(content io.Reader) (fsm.Verified, error) {
	return fsm.VerifySnapshot(content, new(sync.WaitGroup))
}

// countingReader counts the bytes that were read.
type countingReader struct {
	source io.Reader
	bytes  int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.bytes += int64(n)
	return n, err
}
