package storage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// SavedSnapshot is a complete snapshot in a stopped member's directory. It is read without Raft's file
// store, which would modify the directory.
type SavedSnapshot struct {
	Name        string
	Index, Term uint64
}

// SavedSnapshots lists the snapshots in dir by their names, newest first.
func SavedSnapshots(dir string) (saved []SavedSnapshot, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, datadir.SnapshotsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if index, term, ok := parseSnapshotID(entry.Name()); ok {
			saved = append(saved, SavedSnapshot{entry.Name(), index, term})
		}
	}
	slices.SortFunc(saved, func(a, b SavedSnapshot) int { return cmp.Compare(b.Index, a.Index) })
	return saved, err
}

// SavedContent is the readable part of a SavedSnapshot.
type SavedContent struct {
	Configuration raft.Configuration
	State         fsm.Verified
	// Bytes is how much of state.bin was read.
	Bytes int64
	// Through is the last entry that State is known to cover, or 0 if State or Configuration is unusable.
	// Both have their own checksums, so they survive damage to the other fields of meta.json.
	Through uint64
}

// savedMeta is the content of meta.json.
type savedMeta struct {
	raft.SnapshotMeta
	// CRC is decoded separately, so that invalid base64 does not hide the other fields.
	CRC json.RawMessage
}

// hasCRC reports whether sum is the stored checksum of state.bin.
func (m savedMeta) hasCRC(sum []byte) bool {
	var stored []byte
	return json.Unmarshal(m.CRC, &stored) == nil && bytes.Equal(stored, sum)
}

// Read decodes the snapshot, and returns an error if a start would reject it. It returns the readable part even then.
func (s SavedSnapshot) Read(dir string, initialMembers []string) (read SavedContent, err error) {
	dir = filepath.Join(dir, datadir.SnapshotsDir, s.Name)
	content, err := os.ReadFile(filepath.Join(dir, "meta.json"))
	if err != nil {
		return read, err
	}
	var meta savedMeta
	// Raft's store also ignores what follows the first value.
	if err := json.NewDecoder(bytes.NewReader(content)).Decode(&meta); err != nil {
		return read, fmt.Errorf("%w: meta.json: %w", tree.ErrCorrupt, err)
	}
	read.Configuration = meta.Configuration
	if err := checkMembers(&meta.SnapshotMeta, BootstrapConfiguration(initialMembers), dir); err != nil {
		return read, errs.Corrupt(err)
	}
	file, err := os.Open(filepath.Join(dir, datadir.SnapshotStateFile))
	if err != nil {
		return read, err
	}
	defer file.Close()
	crc := crc64.New(crc64.MakeTable(crc64.ECMA))
	counted := &countingReader{source: io.TeeReader(file, crc)}
	read.State, err = verifySnapshot(counted)
	if read.Bytes = counted.bytes; err != nil {
		return read, err
	}
	switch {
	case meta.hasCRC(crc.Sum(nil)) && (meta.ID == s.Name || meta.Index == s.Index):
		read.Through = s.Index
	case read.State.Index <= s.Index: // the files may be those of an older snapshot
		read.Through = read.State.Index
	}
	err = cmp.Or(s.checkStored(meta, crc.Sum(nil)), checkMeta(&meta.SnapshotMeta), checkContent(&meta.SnapshotMeta, read.State, read.Bytes))
	if err != nil {
		return read, errs.Corrupt(err)
	}
	return read, nil
}

// checkStored makes the checks that a start leaves to Raft's file store. crc is the checksum of state.bin.
func (s SavedSnapshot) checkStored(meta savedMeta, crc []byte) error {
	if meta.ID != s.Name {
		return fmt.Errorf("meta.json has the ID %q, which does not match the snapshot's name", meta.ID)
	}
	if !meta.hasCRC(crc) {
		return errors.New("state.bin does not match the CRC in meta.json")
	}
	return nil
}

// ReadVote returns the term and the last vote in a file that was opened read-only.
func ReadVote(file raft.StableStore) (term uint64, votedFor string, votedIn uint64, err error) {
	stable := &stableStore{StableStore: file}
	candidate, candidateErr := stable.Get(KeyVotedFor)
	term, termErr := stable.GetUint64(KeyTerm)
	votedIn, err = stable.GetUint64(KeyVoteTerm)
	return term, string(candidate), votedIn, cmp.Or(candidateErr, termErr, err)
}

// ReadIdentity returns the cluster's identity in a file that was opened read-only, or "".
func ReadIdentity(file raft.StableStore) (string, error) {
	identity, err := (&stableStore{StableStore: file}).Get(KeyIdentity)
	return string(identity), err
}
