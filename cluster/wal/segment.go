package wal

import (
	"os"
	"sync"
)

// segmentFile is an open segment. It implements types.WritableFile, and its file can be replaced; see erase.go.
type segmentFile struct {
	owner *segmentFiles
	path  string

	// file changes only while both locks are held. writing is taken first, and guards the other fields.
	writing sync.Mutex
	reading sync.RWMutex
	file    *os.File
	// unnamed is set until the name of a new file is durable.
	unnamed bool
	// end is the offset after the last write of this process, or 0.
	end    int64
	closed bool
	// failure, if not nil, is returned by all writes.
	failure error
}

func (s *segmentFile) ReadAt(p []byte, offset int64) (int, error) {
	s.reading.RLock()
	defer s.reading.RUnlock()
	return s.file.ReadAt(p, offset)
}

func (s *segmentFile) WriteAt(p []byte, offset int64) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.failure != nil {
		return 0, s.failure
	}
	n, err := s.file.WriteAt(p, offset)
	s.end = offset + int64(n)
	return n, err
}

// Sync also makes the name of a new file durable.
func (s *segmentFile) Sync() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.failure != nil {
		return s.failure
	}
	err := s.file.Sync()
	if err == nil && s.unnamed {
		err = s.owner.dir.Sync()
		s.unnamed = err != nil
	}
	return err
}

func (s *segmentFile) Close() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.closed = true
	s.owner.forget(s)
	return s.file.Close()
}
