package tree

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// MaxDepth is the maximum number of keys in a path. It also limits nesting: the
// length of a path plus the depth of the value written there must not exceed it.
// The limit bounds the stack depth of recursive traversals.
const MaxDepth = 64

// Path is the sequence of keys from the root to an item. A nil or empty Path is the
// root. This package never modifies a Path, and functions that retain one say so.
type Path []string

// Child returns a new path made of p followed by keys. The result does not share
// its backing array with p.
func (p Path) Child(keys ...string) Path { return slices.Concat(p, keys) }

// Equal reports whether p and other have the same keys. A nil Path equals an empty
// one.
func (p Path) Equal(other Path) bool { return slices.Equal(p, other) }

// HasPrefix reports whether p equals prefix or is a descendant of it. The root is a
// prefix of every path.
func (p Path) HasPrefix(prefix Path) bool {
	return len(p) >= len(prefix) && slices.Equal(p[:len(prefix)], prefix)
}

// Validate checks that p is a legal item path. The error wraps [ErrTooLarge] if p
// has more than [MaxDepth] keys or a key exceeds [MaxKeyBytes], and [ErrInvalid] if
// a key is not UTF-8 or is reserved ("_" or "#").
func (p Path) Validate() error {
	if len(p) > MaxDepth {
		return fmt.Errorf("path has %d keys, limit %d: %w", len(p), MaxDepth, ErrTooLarge)
	}
	for i, key := range p {
		if err := checkKey(key); err != nil {
			return fmt.Errorf("key %d of the path: %w", i, err)
		}
	}
	return nil
}

// AppendPath appends the self-delimiting binary encoding of p to dst and returns
// the extended slice. It does not validate p; Internals.ConsumePath rejects the encoding of
// an invalid path.
func (internals) AppendPath(dst []byte, p Path) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(p)))
	for _, key := range p {
		dst = appendString(dst, key)
	}
	return dst
}

// ConsumePath decodes a path written by Internals.AppendPath from the start of src and
// returns it with the remaining bytes. The error wraps [ErrCorrupt]. The path
// shares no memory with src, but rest does.
func (internals) ConsumePath(src []byte) (p Path, rest []byte, err error) {
	s := scanner{src: src}
	p = s.path()
	if s.err != nil {
		return nil, src, s.err
	}
	return p, s.rest(), nil
}
