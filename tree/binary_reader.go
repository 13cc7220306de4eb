package tree

import (
	"encoding/binary"
	"fmt"
)

// scanner decodes this package's binary formats. The first error is sticky, and later reads return
// zero values. Callers can therefore check err once, but a loop over a decoded count must check it
// in every iteration.
type scanner struct {
	src          []byte
	at           int       // read offset in src
	preallocated int       // how many elements and members have been preallocated
	origin       int64     // offset of src in the enclosing stream, for errors
	err          error     // the first error; it wraps ErrCorrupt
	keys         *keyCache // taken from keyCaches while a value is read
}

// rest returns the unread input.
func (s *scanner) rest() []byte { return s.src[s.at:] }

// fail records err as the cause of corruption, unless an error is already recorded.
func (s *scanner) fail(err error) {
	if s.err == nil {
		s.err = fmt.Errorf("byte %d: %w: %w", s.origin+int64(s.at), ErrCorrupt, err)
	}
}

// failf is like fail, with a formatted message.
func (s *scanner) failf(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("byte %d: %w: %s", s.origin+int64(s.at), ErrCorrupt, fmt.Sprintf(format, args...))
	}
}

// take reads n bytes. The result aliases src.
func (s *scanner) take(n int) []byte {
	if s.err != nil {
		return nil
	}
	if n > len(s.src)-s.at {
		s.failf("truncated: %d bytes left, %d needed", len(s.src)-s.at, n)
		return nil
	}
	b := s.src[s.at : s.at+n]
	s.at += n
	return b
}

func (s *scanner) byte() byte {
	if b := s.take(1); b != nil {
		return b[0]
	}
	return 0
}

// uvarint reads an unsigned varint. It rejects non-minimal encodings to keep the format canonical.
func (s *scanner) uvarint() uint64 {
	if s.err != nil {
		return 0
	}
	if s.at < len(s.src) && s.src[s.at] < 0x80 { // most lengths and versions
		s.at++
		return uint64(s.src[s.at-1])
	}
	x, n := binary.Uvarint(s.rest())
	switch {
	case n <= 0:
		s.failf("malformed number")
		return 0
	case n > 1 && s.src[s.at+n-1] == 0:
		s.failf("varint is not minimally encoded")
		return 0
	}
	s.at += n
	return x
}

// bytes reads a length-prefixed byte string of at most limit bytes. The result aliases src.
func (s *scanner) bytes(limit int, what string) []byte {
	n := s.uvarint()
	if n > uint64(limit) {
		s.fail(fmt.Errorf("%s has %d bytes, limit %d: %w", what, n, limit, ErrTooLarge))
		return nil
	}
	return s.take(int(n))
}

// key reads the key of an item.
func (s *scanner) key() string { return s.keyLike("") }

// keyLike is like key, but neither copies nor checks a key that equals valid.
func (s *scanner) keyLike(valid string) string {
	read := s.bytes(MaxKeyBytes, "key")
	if string(read) == valid {
		return valid
	}
	return s.newKey(read)
}

// newKey returns a checked copy of the key that was just read.
func (s *scanner) newKey(read []byte) string {
	key := string(read)
	if err := checkKey(key); err != nil {
		s.fail(err)
	}
	return key
}

// path reads a path.
func (s *scanner) path() (p Path) {
	n := s.uvarint()
	if n > MaxDepth {
		s.fail(fmt.Errorf("path has %d keys, limit %d: %w", n, MaxDepth, ErrTooLarge))
	} else if n > 0 {
		p = make(Path, 0, n)
	}
	for ; n > 0 && s.err == nil; n-- {
		p = append(p, s.key())
	}
	return p
}

// appendString appends text with a length prefix, as scanner.bytes reads it.
func appendString[T string | []byte](dst []byte, text T) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(text)))
	return append(dst, text...)
}
