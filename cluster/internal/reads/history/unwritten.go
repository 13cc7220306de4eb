package history

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"sync"
)

// bufferedFiles adds to Files the segments that are in memory because the process had no file descriptor for them.
// The embedding service can use up the descriptors at any time, and one lost segment loses all earlier revisions.
type bufferedFiles struct {
	Files
	// limit is Options.UnwrittenBytes.
	limit int64

	// The store's mutex serializes the changes of these fields. mu excludes Read.
	mu        sync.Mutex
	unwritten map[string][]byte
	bytes     int64
}

// hold keeps a file of the given size in memory, and reports whether there was room for it.
func (b *bufferedFiles) hold(name string, size int64, content func(io.Writer) error) bool {
	if b.bytes+size > b.limit {
		return false
	}
	file := bytes.NewBuffer(make([]byte, 0, size))
	_ = content(file) // cannot fail
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unwritten[name], b.bytes = file.Bytes(), b.bytes+int64(file.Len())
	return true
}

// retry writes the files in memory until one fails, and returns the names of those that it wrote.
func (b *bufferedFiles) retry() (written []string) {
	for _, name := range slices.Sorted(maps.Keys(b.unwritten)) {
		err := b.Write(name, func(w io.Writer) error {
			_, err := w.Write(b.unwritten[name])
			return err
		})
		if err != nil {
			break
		}
		b.release(name)
		written = append(written, name)
	}
	return written
}

func (b *bufferedFiles) release(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= int64(len(b.unwritten[name]))
	delete(b.unwritten, name)
}

func (b *bufferedFiles) Read(name string, offset int64, buffer []byte) ([]byte, error) {
	b.mu.Lock()
	content, ok := b.unwritten[name]
	b.mu.Unlock()
	if !ok {
		return b.Files.Read(name, offset, buffer)
	}
	return buffer[:copy(buffer, chunkOf(content, offset, int64(len(buffer))))], nil
}

func (b *bufferedFiles) Remove(name string) error {
	b.release(name)
	return b.Files.Remove(name)
}
