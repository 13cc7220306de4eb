// Package datadir manages a node's data directory as a whole: whose it is, how much space it
// has, and how its contents are set aside after a divergence or replaced by a recovery.
package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// The names in a data directory.
const (
	identityFile = "identity.json"
	// BoltFile holds the Raft log, the term and the vote, unless another backend is configured.
	BoltFile = "raft.db"
	// JournalFile holds the entries that have not moved to BoltFile yet. A clean stop removes it.
	JournalFile = "raft.journal"
	// SnapshotsDir is where Raft's file store keeps snapshots.
	SnapshotsDir = "snapshots"
	// HistoryDir holds the segments of the history.
	HistoryDir = "history"
	// SnapshotStateFile holds the encoded state, in a snapshot or a divergence dump.
	SnapshotStateFile = "state.bin"
)

// OpenFilesArePinned is true where a file cannot be renamed, replaced or removed while any process
// has it open. On Windows, Go opens files without FILE_SHARE_DELETE.
const OpenFilesArePinned = runtime.GOOS == "windows"

// WriteFile atomically replaces the file at path, and syncs it and its directory.
func WriteFile(path string, content []byte) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name()) // no-op after the rename
	_, err = temporary.Write(content)
	err = errors.Join(err, temporary.Sync(), temporary.Close())
	if err != nil {
		return err
	}
	return ReplaceFile(temporary.Name(), path)
}

// ReplaceFile durably renames the already synced file from to path.
func ReplaceFile(from, path string) error {
	if err := os.Rename(from, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir fsyncs a directory, which makes changes to its entries durable. It does nothing on
// Windows, where flushing needs write access and Go opens directories only for reading.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// RemoveFile removes a file, and succeeds if it does not exist.
func RemoveFile(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
