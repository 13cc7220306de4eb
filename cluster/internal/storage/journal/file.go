package journal

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"unsafe"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/fsync"
)

// fillBytes is the size of the writes that fill a new file.
const fillBytes = 256 << 10

// device is what a commit needs of a file. Tests replace it to tear writes.
type device interface {
	WriteAt(b []byte, offset int64) (int, error)
	// Sync makes the written data durable.
	Sync() error
}

// file writes commits to the journal file. It is not safe for concurrent use.
type file struct {
	handle *datadir.OpenFile
	device device
	// initial is the checkpoint of the empty journal.
	initial checkpoint
	buf     []byte
}

// createFile durably writes an empty journal with a new ID. It overwrites an existing file in
// place, which needs no free space.
func createFile(path string, size int) (*file, error) {
	f, err := fillFile(path, size, directFlag)
	if directFlag != 0 && errors.Is(err, syscall.EINVAL) { // the file system has no direct I/O
		return fillFile(path, size, 0)
	}
	return f, err
}

// fillFile writes every sector, so that no commit changes the file's size or block map. Such a
// change would make fdatasync wait for the file system's own journal.
func fillFile(path string, size, flag int) (*file, error) {
	handle, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return nil, err
	}
	sectors := uint32(size / sectorBytes)
	// Positions begin with the second lap, so that 0 is older than every commit.
	f := &file{handle: datadir.Track(handle), device: newDevice(handle), initial: checkpoint{id: rand.Uint32(), sectors: sectors, tail: uint64(sectors)}}
	for at := 0; at < size && err == nil; at += fillBytes {
		buf := f.buffer(min(fillBytes, size-at))
		f.initial.stamp(buf, uint64(at/sectorBytes), 0, 0)
		_, err = handle.WriteAt(buf, int64(at))
	}
	if err == nil {
		err = handle.Truncate(int64(size))
	}
	if err == nil {
		err = handle.Sync()
	}
	if err == nil {
		err = fsync.Dir(filepath.Dir(path))
	}
	if err != nil {
		return nil, errors.Join(err, handle.Close())
	}
	return f, nil
}

// buffer returns size bytes of the reused buffer, which is aligned as direct I/O requires.
func (f *file) buffer(size int) []byte {
	if size > len(f.buf) {
		raw := make([]byte, max(size, 2*len(f.buf))+blockBytes)
		skip := int(-uintptr(unsafe.Pointer(&raw[0])) % blockBytes)
		f.buf = raw[skip:][:len(raw)-blockBytes]
	}
	return f.buf[:size]
}

// commit durably writes entries, whose encoding has the given length, at position start.
func (f *file) commit(start uint64, entries []*raft.Log, length uint64) error {
	buf := f.buffer(int(sectorsFor(length)) * sectorBytes)
	encodeEntries(buf, entries)
	f.initial.stamp(buf, start, start, uint32(length))
	return f.write(start, buf)
}

// erase durably marks the given number of sectors from position start on as unused, and clears their content.
func (f *file) erase(start, sectors uint64) error {
	buf := f.buffer(int(sectors) * sectorBytes)
	clear(buf)
	f.initial.stamp(buf, start, 0, 0)
	return f.write(start, buf)
}

// write durably writes the sectors in buf at position start.
func (f *file) write(start uint64, buf []byte) error {
	// The loop repeats only for sectors that wrap around the end of the file.
	for at := f.initial.offset(start); len(buf) > 0; at = 0 {
		n, err := f.device.WriteAt(buf[:min(int64(len(buf)), f.initial.fileBytes()-at)], at)
		if err != nil {
			return err
		}
		buf = buf[n:]
	}
	return f.device.Sync()
}

// remove closes and deletes the file, unless another file has taken its name meanwhile.
func (f *file) remove() error {
	own, ownErr := f.handle.Stat()
	named, namedErr := os.Stat(f.handle.Name())
	if err := f.handle.Close(); err != nil || ownErr != nil || namedErr != nil || !os.SameFile(own, named) {
		return err
	}
	return datadir.RemoveFile(f.handle.Name())
}
