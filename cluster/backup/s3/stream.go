package s3

import (
	"cmp"
	"errors"
	"io"
	"sync"
)

var errInterrupted = errors.New("the upload was interrupted: the connection failed, or the server reported a temporary error")

// stream is the body of a request that can be sent only once.
//
// minio-go seeks to the start before each attempt. Seek fails once the body has been read, because a second
// attempt would store only the rest of the content, without an error.
type stream struct {
	// mu guards the fields, and is held during a read of content.
	mu      sync.Mutex
	content io.Reader
	started bool
	// err is set once content has failed, or must no longer be read.
	err error
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, s.err
	}
	s.started = true
	n, err := s.content.Read(p)
	if err != io.EOF {
		s.err = err
	}
	return n, err
}

// Seek supports only a seek to the start, before the first Read.
func (s *stream) Seek(offset int64, whence int) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case offset != 0 || whence != io.SeekStart:
		return 0, errors.ErrUnsupported
	case s.started:
		return 0, cmp.Or(s.err, errInterrupted)
	}
	return 0, nil
}

// release ends the use of content. An HTTP transport may continue to read a body after its request has failed.
func (s *stream) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = errInterrupted
}
