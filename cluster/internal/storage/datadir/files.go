// Package datadir manages a node's data directory as a whole: whose it is, how much space it
// has, and how its contents are set aside after a divergence or replaced by a recovery.
package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"

	"example.com/gstate/internal/fsync"
	"example.com/gstate/tree"
)

// The names in a data directory.
const (
	identityFile = "identity.json"
	// BoltFile holds the Raft log, the term and the vote, unless another backend is configured.
	BoltFile = "raft.db"
	// JournalFile holds the entries that have not moved to BoltFile yet. A clean stop removes it.
	JournalFile = "raft.journal"
	// CommitFile identifies the last entry that the member has applied.
	CommitFile = "commit.mark"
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
	return fsync.Replace(path, temporary, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// ReplaceFile durably renames the already synced file from to path.
func ReplaceFile(from, path string) error {
	if err := os.Rename(from, path); err != nil {
		return err
	}
	return fsync.Dir(filepath.Dir(path))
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

// checkOwner fails if the data in dir belongs to another user. That user could not read the files
// that this process would create, and so could no longer start the node.
func checkOwner(dir string) error {
	for _, name := range []string{identityFile, recoveredDir} { // a recovery moves the identity file
		owner, ok := ownerOf(filepath.Join(dir, name))
		if !ok || owner == os.Geteuid() || createsFilesAs(dir, owner) {
			continue
		}
		account := "#" + strconv.Itoa(owner)
		if known, err := user.LookupId(account[1:]); err == nil {
			account = known.Username
		}
		return fmt.Errorf("%w: the data in %s belongs to user %s, who could not read the files that this user creates; "+
			"run the command with sudo -u '%[3]s', or change the owner with chown -R", tree.ErrInvalid, dir, account)
	}
	return nil
}

// checkOwnerAtStart is checkOwner for a node that starts. Sharing a volume through a group is
// deliberate, and so is running as root where root has already stored history or snapshots.
func checkOwnerAtStart(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	for _, name := range []string{HistoryDir, SnapshotsDir} {
		entries, _ := os.ReadDir(filepath.Join(dir, name))
		for _, entry := range entries {
			if owner, ok := ownerOf(filepath.Join(dir, name, entry.Name())); ok && owner == 0 {
				return nil
			}
		}
	}
	return checkOwner(dir)
}

// createsFilesAs reports whether a new file in dir gets the given owner. Some network file systems
// give all files the same one.
func createsFilesAs(dir string, owner int) bool {
	probe, err := os.CreateTemp(dir, ".owner-*")
	if err != nil {
		return false
	}
	defer os.Remove(probe.Name())
	defer probe.Close()
	got, _ := ownerOf(probe.Name())
	return got == owner
}
