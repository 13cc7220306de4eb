package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage/datadir"
)

// spareDescriptors is the number of segments that the log can add while the process has no free file descriptor.
// Each segment stays open until a snapshot covers it, and a snapshot needs descriptors too.
const spareDescriptors = 8

// segmentFiles is a types.VFS for one directory that reserves the file descriptors it will need. The embedding
// service can use up all others at any time, and raft-wal cannot continue once it has failed to create a segment.
type segmentFiles struct {
	*fs.FS
	// dir stays open, so that syncing it takes no descriptor.
	dir *os.File
	// failed is called with an error of Create.
	failed func(error)

	mu    sync.Mutex
	spare []*os.File
	// tail is the segment that gets new entries, or nil.
	tail *datadir.OpenFile
	// open has the segments that raft-wal has not closed.
	open []*segmentFile
}

func openSegmentFiles(path string, failed func(error)) (*segmentFiles, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &segmentFiles{FS: fs.New(), dir: dir, failed: failed}, nil
}

// reserve replaces the spare descriptors that were used, as far as the process has any.
func (f *segmentFiles) reserve() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.spare) < spareDescriptors {
		file, err := os.Open(f.dir.Name())
		if err != nil {
			return
		}
		f.spare = append(f.spare, file)
	}
}

// releaseSpare closes a spare descriptor, and reports whether there was one.
func (f *segmentFiles) releaseSpare() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.spare) == 0 {
		return false
	}
	f.spare[0].Close()
	f.spare = f.spare[1:]
	return true
}

func (f *segmentFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := f.FS.Create(dir, name, size)
	for errs.IsOutOfDescriptors(err) && f.releaseSpare() { // the service may take the released one first
		file, err = f.FS.Create(dir, name, size)
	}
	if err != nil {
		f.failed(fmt.Errorf("cannot create a segment of the log: %w", err))
		return nil, err
	}
	f.reserve()
	if created, ok := file.(*fs.File); ok { // its Sync would open the directory
		f.setTail(&created.File)
		return f.remember(&segmentFile{file: &created.File, unnamed: true}), nil
	}
	return file, nil
}

func (f *segmentFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	f.setTail(file)
	return f.remember(&segmentFile{file: file}), nil
}

func (f *segmentFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	file, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	return f.remember(&segmentFile{file: file}), nil
}

// remember adds a segment to the open ones, and returns it.
func (f *segmentFiles) remember(segment *segmentFile) *segmentFile {
	segment.owner, segment.path = f, segment.file.Name()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open = append(f.open, segment)
	return segment
}

func (f *segmentFiles) forget(segment *segmentFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open = slices.DeleteFunc(f.open, func(other *segmentFile) bool { return other == segment })
}

func (f *segmentFiles) openSegments() []*segmentFile {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.open)
}

func (f *segmentFiles) setTail(file *os.File) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tail = datadir.Track(file)
}

// checkTail compares the last segment with its path. It holds the lock, so that the log's own deletion cannot intervene.
func (f *segmentFiles) checkTail() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tail == nil {
		return nil
	}
	return f.tail.Check()
}

func (f *segmentFiles) Delete(dir, name string) error {
	f.mu.Lock()
	if f.tail != nil && filepath.Base(f.tail.Name()) == name {
		f.tail = nil
	}
	f.mu.Unlock()
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return f.dir.Sync()
}

func (f *segmentFiles) close() error {
	for f.releaseSpare() {
	}
	return f.dir.Close()
}
