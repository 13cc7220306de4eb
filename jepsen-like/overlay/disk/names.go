package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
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
	for i, v := range slices.Backward(d.mu.names.unsynced) {
		if slices.Contains(v.dirs, root) {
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

// now returns the current generation.
func (d *Disk) now() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.generation
}

// change performs a change of names with do, unless the disk fails it. do must use package syscall,
// because package os would consult the disk again.
func (d *Disk) change(op, name string, do func(path string) (change, error)) error {
	path, err := filepath.Abs(name)
	if err != nil {
		return err
	}
	err = d.enter(Names, d.now())
	defer d.mu.Unlock()
	if err == nil {
		var made change
		if made, err = do(path); err == nil {
			d.note(made)
			return nil
		}
	}
	return &os.PathError{Op: op, Path: name, Err: err}
}

func (d *Disk) mkdir(name string, perm os.FileMode) error {
	return d.change("mkdir", name, func(path string) (change, error) {
		return change{
			dirs: []string{filepath.Dir(path)},
			undo: func() error { return syscall.Rmdir(path) },
		}, syscall.Mkdir(path, uint32(perm.Perm()))
	})
}

// rename keeps any file that it replaces, so that a power cut can restore it.
func (d *Disk) rename(from, to string) error {
	to, err := filepath.Abs(to)
	if err != nil {
		return err
	}
	return d.change("rename", from, func(path string) (change, error) {
		replaced := d.nextAside()
		switch err := os.Link(to, replaced); {
		case errors.Is(err, fs.ErrNotExist):
			replaced = ""
		case err != nil:
			return change{}, err
		}
		undo := func() error {
			if err := syscall.Rename(to, path); err != nil || replaced == "" {
				return err
			}
			return syscall.Rename(replaced, to)
		}
		dirs := []string{filepath.Dir(path), filepath.Dir(to)}
		return change{dirs, undo, replaced}, syscall.Rename(path, to)
	})
}

func (d *Disk) remove(name string) error {
	return d.change("remove", name, func(path string) (change, error) {
		info, err := os.Lstat(path)
		if err != nil {
			return change{}, errors.Unwrap(err)
		}
		if info.IsDir() {
			return change{
				dirs: []string{filepath.Dir(path)},
				undo: func() error { return syscall.Mkdir(path, uint32(info.Mode().Perm())) },
			}, syscall.Rmdir(path)
		}
		return d.putAside(path)
	})
}

// removeAll moves the whole directory aside.
func (d *Disk) removeAll(name string) error {
	err := d.change("removeall", name, d.putAside)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// putAside moves a file or directory aside, so that a power cut can restore it.
func (d *Disk) putAside(path string) (change, error) {
	aside := d.nextAside()
	return change{
		dirs:  []string{filepath.Dir(path)},
		undo:  func() error { return syscall.Rename(aside, path) },
		aside: aside,
	}, syscall.Rename(path, aside)
}
