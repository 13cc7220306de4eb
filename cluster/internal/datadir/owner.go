package datadir

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"example.com/gstate/tree"
)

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
