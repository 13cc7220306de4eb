package storage

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// This file reads a stopped member's directory without modifying it, which Raft's file store would.

// SavedSnapshot is a complete snapshot in a data directory.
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

// Read verifies and decodes the snapshot. After an error, it returns what it has read so far.
func (s SavedSnapshot) Read(dir string, initialMembers []string) (_ raft.Configuration, state fsm.Verified, bytes int64, err error) {
	dir = filepath.Join(dir, datadir.SnapshotsDir, s.Name)
	var meta raft.SnapshotMeta
	content, err := os.ReadFile(filepath.Join(dir, "meta.json"))
	if err != nil {
		return meta.Configuration, state, 0, err
	}
	if err := json.Unmarshal(content, &meta); err != nil {
		return raft.Configuration{}, state, 0, fmt.Errorf("%w: meta.json: %w", tree.ErrCorrupt, err)
	}
	if err := checkMembers(&meta, BootstrapConfiguration(initialMembers), dir); err != nil {
		return meta.Configuration, state, 0, errs.Corrupt(err)
	}
	file, err := os.Open(filepath.Join(dir, datadir.SnapshotStateFile))
	if err != nil {
		return meta.Configuration, state, 0, err
	}
	defer file.Close()
	counted := &countingReader{source: file}
	state, err = verifySnapshot(counted)
	return meta.Configuration, state, counted.bytes, err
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
