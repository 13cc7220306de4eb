package disk

import (
	"errors"
	"io"
	"maps"
	"os"
	"slices"
)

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
