package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// file is an open file or directory on a disk.
type file struct {
	disk       *Disk
	generation int
	handle     *os.File
	// inode is nil for a directory, which path then names.
	inode *inode
	path  string
}

// open opens a file with open. Creating it is a change of names.
func (d *Disk) open(name string, flag int, open func() (*os.File, error)) (*os.File, *file, error) {
	path, err := filepath.Abs(name)
	if err != nil {
		return nil, nil, err
	}
	generation := d.now()
	made, err := d.prepare(path, flag, generation)
	defer d.mu.Unlock()
	if err != nil {
		return nil, nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	handle, err := open()
	if err != nil {
		return nil, nil, err
	}
	f := &file{disk: d, generation: generation, handle: handle, path: path}
	if err := f.identify(made); err != nil {
		return nil, nil, errors.Join(err, handle.Close())
	}
	// Drop the files that have been closed.
	d.mu.open = slices.DeleteFunc(d.mu.open, (*file).closed)
	d.mu.open = append(d.mu.open, f)
	return handle, f, nil
}

func (f *file) closed() bool { return f.handle.Fd() == ^uintptr(0) }

// prepare saves what opening the file with flag will change, and reports whether that creates the
// file. It returns with d.mu locked.
func (d *Disk) prepare(path string, flag, generation int) (made bool, err error) {
	_, err = os.Stat(path)
	made = flag&os.O_CREATE != 0 && errors.Is(err, fs.ErrNotExist)
	if made {
		return true, d.enter(Names, generation)
	}
	d.mu.Lock()
	if !d.alive(generation) {
		return false, syscall.EIO
	}
	if flag&os.O_TRUNC == 0 || err != nil {
		return false, nil
	}
	in, err := d.inode(path)
	if err != nil {
		return false, err
	}
	return false, in.truncated(0)
}

// identify finds the file's inode. d.mu is held.
func (f *file) identify(made bool) error {
	info, err := f.handle.Stat()
	if err != nil || info.IsDir() {
		return err
	}
	f.inode, err = f.disk.inode(f.path)
	if err == nil && made {
		f.inode.named = f.disk.note(change{
			dirs: []string{filepath.Dir(f.path)},
			undo: func() error { return syscall.Unlink(f.path) },
		})
	}
	return err
}

// inode returns the model of the file at a path. d.mu is held.
func (d *Disk) inode(path string) (*inode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	known := slices.IndexFunc(d.mu.inodes, func(in *inode) bool { return os.SameFile(in.info, info) })
	if known >= 0 {
		return d.mu.inodes[known], nil
	}
	in, err := newInode(path, d.nextAside())
	if err == nil {
		d.mu.inodes = append(d.mu.inodes, in)
	}
	return in, err
}

// write saves the old content before a write, and returns how many bytes may be written. A full
// disk takes a prefix.
func (f *file) write(length int, at int64) (allowed int, err error) {
	fault := f.disk.enter(Write, f.generation)
	defer f.disk.mu.Unlock()
	full := errors.Is(fault, syscall.ENOSPC)
	if fault != nil && !full {
		return 0, fault
	}
	if at < 0 {
		if at, err = f.handle.Seek(0, io.SeekCurrent); err != nil {
			return 0, err
		}
	}
	if allowed = length; full {
		allowed = f.disk.part(length, at)
	}
	if f.inode == nil || f.inode.gone {
		return allowed, fault
	}
	if err := f.inode.save(at, at+int64(allowed)); err != nil {
		return 0, err
	}
	return allowed, fault
}

// part chooses how much of a write fits on a full disk. No sector is left half written. d.mu is
// held.
func (d *Disk) part(length int, at int64) int {
	end := at + int64(d.mu.random.IntN(length+1))
	return int(max(end-end%sectorSize-at, 0))
}

// truncate saves the content that a truncation removes.
func (f *file) truncate(size int64) error {
	err := f.disk.enter(Write, f.generation)
	defer f.disk.mu.Unlock()
	if err != nil || f.inode == nil || f.inode.gone {
		return err
	}
	return f.inode.truncated(size)
}

// sync makes a file's content and name durable, or the names in a directory.
func (f *file) sync() error {
	err := f.disk.enter(Sync, f.generation)
	defer f.disk.mu.Unlock()
	switch {
	case f.inode == nil:
		if err == nil {
			f.disk.commitDir(f.path)
		}
		return err
	case f.inode.gone:
		return err
	case err != nil:
		f.inode.syncFailed()
		return err
	}
	f.disk.commit(f.inode.named)
	return f.inode.synced()
}
