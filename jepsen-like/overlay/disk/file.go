package disk

import (
	"errors"
	"io"
	"io/fs"
	"maps"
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

// sectorSize is the unit that a disk writes atomically.
const sectorSize = 512

// inode is a file, independent of its names, with its durable state.
type inode struct {
	// own is a handle on a hard link in the aside directory.
	own  *os.File
	info os.FileInfo
	// size is the size at the last sync.
	size int64
	// old has the synced content of the sectors that changed since the last sync. Beyond the end it
	// is zeros.
	old map[int64][]byte
	// abandoned marks the sectors that a sync failed to write. They stay in memory, and no later
	// sync writes them.
	abandoned map[int64]bool
	// named is the number of the change that created the file's name.
	named int
	// gone is set once the removal of all its names is durable.
	gone bool
}

// newInode creates a hard link to the file at path, and opens it.
func newInode(path, aside string) (*inode, error) {
	if err := os.Link(path, aside); err != nil {
		return nil, err
	}
	own, err := os.OpenFile(aside, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	info, err := own.Stat()
	if err != nil {
		return nil, errors.Join(err, own.Close())
	}
	return &inode{own: own, info: info, size: info.Size(), old: map[int64][]byte{}, abandoned: map[int64]bool{}}, nil
}

func (in *inode) close() error {
	return errors.Join(in.own.Close(), os.Remove(in.own.Name()))
}

// drop closes a file that has no name any more, and returns true.
func (in *inode) drop() bool {
	in.gone = true
	// Only the model's own link is left.
	_ = in.close()
	return true
}

// save keeps the content in [from, to) before it changes. It reads the range at once, because most
// writes are whole pages.
func (in *inode) save(from, to int64) error {
	first, end := from/sectorSize, (to+sectorSize-1)/sectorSize
	var content []byte
	for sector := first; sector < end; sector++ {
		delete(in.abandoned, sector)
		if _, saved := in.old[sector]; saved {
			continue
		}
		if content == nil {
			first, content = sector, make([]byte, (end-sector)*sectorSize)
			if _, err := in.own.ReadAt(content, sector*sectorSize); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
		at := (sector - first) * sectorSize
		in.old[sector] = content[at : at+sectorSize]
	}
	return nil
}

// current returns the size as programs see it.
func (in *inode) current() (int64, error) {
	info, err := in.own.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// truncated saves the content that a truncation removes.
func (in *inode) truncated(size int64) error {
	current, err := in.current()
	if err != nil {
		return err
	}
	return in.save(size, current)
}

// synced discards the old content, because the changes are durable.
func (in *inode) synced() error {
	size, err := in.current()
	if err != nil {
		return err
	}
	in.size = size
	maps.DeleteFunc(in.old, func(sector int64, _ []byte) bool { return !in.abandoned[sector] })
	return nil
}

// syncFailed marks the changed sectors as never to be written.
func (in *inode) syncFailed() {
	for sector := range in.old {
		in.abandoned[sector] = true
	}
}

// revert restores the content of the last sync, except for the sectors for which keep returns true.
// Undoing a truncation restores the truncated content.
func (in *inode) revert(keep func() bool) (lost Lost, err error) {
	current, err := in.current()
	if err != nil {
		return lost, err
	}
	size := current
	if size != in.size && !keep() {
		size = in.size
		lost.Sizes++
	}
	for _, sector := range slices.Sorted(maps.Keys(in.old)) {
		gone := size > current && (sector+1)*sectorSize > current
		if kept := keep(); kept && !gone && !in.abandoned[sector] {
			continue
		}
		if _, err := in.own.WriteAt(in.old[sector], sector*sectorSize); err != nil {
			return lost, err
		}
		lost.Sectors++
	}
	return lost, in.own.Truncate(size)
}
