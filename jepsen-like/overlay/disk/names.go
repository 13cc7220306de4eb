package disk

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// names is the journal of name changes. A prefix of it is durable.
type names struct {
	// synced counts the durable changes, and unsynced lists the rest.
	synced   int
	unsynced []change
}

// change is one change of names.
type change struct {
	// dirs are the directories whose entries changed.
	dirs []string
	undo func() error
	// aside, if not empty, is what undo would restore.
	aside string
}

// note adds a change, and returns its number. d.mu is held.
func (d *Disk) note(c change) int {
	d.mu.names.unsynced = append(d.mu.names.unsynced, c)
	return d.mu.names.synced + len(d.mu.names.unsynced)
}

// commit makes the changes up to number durable. d.mu is held.
func (d *Disk) commit(number int) {
	for d.mu.names.synced < number && len(d.mu.names.unsynced) > 0 {
		if aside := d.mu.names.unsynced[0].aside; aside != "" {
			d.forget(aside)
		}
		d.mu.names.unsynced = d.mu.names.unsynced[1:]
		d.mu.names.synced++
	}
}

// commitDir makes a directory's changes, and all before them, durable.
func (d *Disk) commitDir(root string) {
	for i := len(d.mu.names.unsynced) - 1; i >= 0; i-- {
		if slices.Contains(d.mu.names.unsynced[i].dirs, root) {
			d.commit(d.mu.names.synced + i + 1)
			return
		}
	}
}

// forget deletes what was moved aside, and its inodes.
func (d *Disk) forget(aside string) {
	_ = filepath.WalkDir(aside, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		d.mu.inodes = slices.DeleteFunc(d.mu.inodes, func(in *inode) bool {
			return os.SameFile(in.info, info) && in.drop()
		})
		return nil
	})
	// It is outside the modeled directory, so a leftover does no harm.
	_ = os.RemoveAll(aside)
}
