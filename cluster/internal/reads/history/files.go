package history

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/fsync"
	"example.com/gstate/tree"
)

// Files holds the segment files. Read may be called concurrently with the other methods.
type Files interface {
	// List returns the size of each file by name.
	List() (map[string]int64, error)
	// Read fills buffer from offset on, and returns the part that the file had content for.
	Read(name string, offset int64, buffer []byte) ([]byte, error)
	// Write creates a file, which need not be durable. It calls content once, to fill the file.
	Write(name string, content func(io.Writer) error) error
	// Sync makes the files durable. It skips those that no longer exist.
	Sync(names []string) error
	// Remove deletes a file, and succeeds if it does not exist.
	Remove(name string) error
}

// Dir implements Files in a directory, which it creates when it writes the first file.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// List implements Files.
func (d Dir) List() (map[string]int64, error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	sizes := make(map[string]int64)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			sizes[entry.Name()] = info.Size()
		}
	}
	return sizes, err
}

// Read implements Files.
func (d Dir) Read(name string, offset int64, buffer []byte) ([]byte, error) {
	file, err := os.Open(d.path(name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	n, err := file.ReadAt(buffer, offset)
	if err == io.EOF {
		err = nil
	}
	return buffer[:n], err
}

// partialName is the name of a file while it is written, so that a killed process leaves no
// truncated segment. The store writes one file at a time.
const partialName = "partial"

// Write implements Files.
func (d Dir) Write(name string, content func(io.Writer) error) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(d.path(partialName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(content(file), file.Close()); err != nil {
		return errors.Join(err, d.Remove(partialName))
	}
	return os.Rename(d.path(partialName), d.path(name))
}

// Sync implements Files.
func (d Dir) Sync(names []string) error {
	for _, name := range names {
		file, err := os.OpenFile(d.path(name), os.O_WRONLY, 0)
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errors.Join(fsync.Dir(string(d)), fsync.Dir(filepath.Dir(string(d))))
}

// Remove implements Files.
func (d Dir) Remove(name string) error { return datadir.RemoveFile(d.path(name)) }

// Memory holds segment files in memory. The zero value is empty.
type Memory struct {
	mu    sync.Mutex
	files map[string][]byte
}

// Mount returns the files for one run of a node. The previous run, which may still be
// stopping, continues with a copy that no later run sees.
func (m *Memory) Mount() Files {
	next := &memoryFiles{Memory: m, files: make(map[string][]byte)}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(next.files, m.files)
	m.files = next.files
	return next
}

// memoryFiles implements Files. The mutex of Memory guards it.
type memoryFiles struct {
	*Memory
	files map[string][]byte
}

func (m *memoryFiles) List() (map[string]int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	sizes := make(map[string]int64)
	for name, content := range m.files {
		sizes[name] = int64(len(content))
	}
	return sizes, nil
}

func (m *memoryFiles) Read(name string, offset int64, buffer []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	content, ok := m.files[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return buffer[:copy(buffer, chunkOf(content, offset, int64(len(buffer))))], nil
}

// chunkOf returns up to size bytes of content from offset on.
func chunkOf(content []byte, offset, size int64) []byte {
	content = content[min(offset, int64(len(content))):]
	return content[:min(size, int64(len(content)))]
}

func (m *memoryFiles) Write(name string, content func(io.Writer) error) error {
	var file bytes.Buffer
	if err := content(&file); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[name] = bytes.Clone(file.Bytes())
	return nil
}

func (m *memoryFiles) Sync([]string) error { return nil }

func (m *memoryFiles) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, name)
	return nil
}

// file is a segment in Files.
type file struct {
	span
	size int64
}

// space returns the disk space of the file, which is at least one block.
func (f file) space() int64 { return max(f.size, 4<<10) }

// read reads and verifies the file. The segment uses the memory of buffer if that is large enough.
func (f file) read(files Files, buffer []byte) (segment, error) {
	size := int(min(f.size, maxSegmentBytes))
	content, err := files.Read(f.name(), 0, slices.Grow(buffer[:0], size)[:size])
	var seg segment
	if err == nil {
		seg, err = decodeSegment(content)
	}
	if err == nil && seg.span != f.span {
		err = fmt.Errorf("%w: the content belongs to %s", tree.ErrCorrupt, seg.name())
	}
	if err != nil {
		return segment{}, fmt.Errorf("history file %s: %w", f.name(), err)
	}
	return seg, nil
}

// Verify reads all segments without modifying them, and returns an error for each that it cannot read.
func Verify(files Files) (problems []error) {
	sizes, err := files.List()
	if err != nil {
		return []error{err}
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if found, ok := parseName(name); ok {
			if _, err := (file{found, sizes[name]}).read(files, nil); err != nil {
				problems = append(problems, err)
			}
		}
	}
	return problems
}
