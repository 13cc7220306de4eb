package world

import (
	"errors"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/files"
)

// CopyVolume copies the stored data of a stopped member. restore puts the copy back, and may be called once, while
// the member is stopped.
func (f *Fleet) CopyVolume(id string) (restore func() error, err error) {
	if f.Stores != nil {
		contents, err := files.Read(f.Dirs[id])
		return func() error { return errors.Join(f.EmptyDisk(id), contents.Restore(f.Dirs[id])) }, err
	}
	logs, snapshots, err := f.Disk(id).Clone()
	return func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.mu.disks[id] = MemoryDisk{logs, snapshots, new(cluster.MemoryHistory)}
		return nil
	}, err
}
