package turns

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/tree"
)

const (
	// contendedFor is how long a key counts as contended after a conflict or a shared turn.
	contendedFor = 250 * time.Millisecond
	// maxMarks bounds the table. A key that is forgotten costs one more conflict.
	maxMarks = 2048
)

// Contended is the set of keys with a recent conflict. The zero value is empty, and is safe for concurrent use.
type Contended struct {
	// used is false while marks is empty, which spares an uncontended call the lock.
	used atomic.Bool

	mu   sync.Mutex
	hash maphash.Hash
	// marks is indexed by the hash of a path.
	marks map[uint64]mark
	// until is when the last mark ends.
	until time.Time
}

// mark says that a path or one of its descendants is contended.
type mark struct {
	// key is the contended path.
	key   tree.Path
	until time.Time
}

// Mark records a conflict at a path. It does not block or retain the path.
func (c *Contended) Mark(path tree.Path) {
	key, now := keyOf(path), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.marks == nil || len(c.marks) >= maxMarks || now.After(c.until) {
		c.marks = make(map[uint64]mark)
	}
	c.until = now.Add(contendedFor)
	c.used.Store(true)
	for depth := range len(key) + 1 {
		sum := c.prefixHash(key, depth)
		if old := c.marks[sum]; len(key) <= len(old.key) || now.After(old.until) {
			c.marks[sum] = mark{key, c.until}
		}
	}
}

// Find returns the outermost contended key that a write to path would change.
func (c *Contended) Find(path tree.Path) (key tree.Path, found bool) {
	if !c.used.Load() {
		return nil, false
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.After(c.until) {
		c.marks = nil
		c.used.Store(false)
	}
	for depth := range len(path) + 1 {
		if m := c.marks[c.prefixHash(path, depth)]; !now.After(m.until) && (len(m.key) == depth || depth == len(path)) {
			return m.key, true
		}
	}
	return nil, false
}

// prefixHash returns the hash of path[:depth]. The caller must count depth up from 0, and hold c.mu.
func (c *Contended) prefixHash(path tree.Path, depth int) uint64 {
	if depth == 0 {
		c.hash.Reset()
	} else {
		c.hash.WriteString(path[depth-1])
		c.hash.WriteByte(0xff) // not valid in UTF-8
	}
	return c.hash.Sum64()
}

// keyOf returns a copy of path, or of its longest prefix within maxKeyBytes. The keys of a decoded path
// would keep their whole log entry in memory.
func keyOf(path tree.Path) tree.Path {
	key, bytes := make(tree.Path, 0, len(path)), 0
	for _, part := range path {
		if bytes += len(part) + 1; bytes > maxKeyBytes {
			break
		}
		key = append(key, strings.Clone(part))
	}
	return key
}
