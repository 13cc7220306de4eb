package turns

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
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
	key, now := boundedCopy(path), time.Now()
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

// AppendChanged appends the contended keys that a write to path has changed from before to after.
func (c *Contended) AppendChanged(keys []tree.Path, path tree.Path, before *tree.Tree, after *fsm.Draft) []tree.Path {
	if !c.used.Load() {
		return keys
	}
	if key, found := c.Find(path); found {
		keys = append(keys, key)
	}
	for depth := range path {
		_, existed := before.Get(path[:depth+1])
		if _, exists := after.Get(path[:depth+1]); exists != existed {
			if key, found := c.Find(path[:depth].Child(childList)); found {
				keys = append(keys, key)
			}
			break
		}
	}
	return keys
}

// childList names an imaginary child that stands for the list of an item's children. Readers of that list
// compete with writes that add or remove a child, and with no others. The leader never sees this
// key change, so the node ends such a turn itself. A real child of this name only costs needless turns.
const childList = "(list of children)"

// KeyOf returns the key whose writers can make a condition fail.
func KeyOf(c protocol.Condition) tree.Path {
	switch c.Kind {
	case protocol.CondResult:
		if shape := c.Query.At(nil).String(); shape == `{"_":"$count"}` || shape == `{"_":"$key"}` {
			return c.Query.Path().Child(childList) // the query only counts or lists the children
		}
		return c.Query.Path()
	case protocol.CondItemUnmodified:
		return c.Path.Child(childList)
	}
	return c.Path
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

// boundedCopy returns a copy of path, or of its longest prefix within maxKeyBytes. The keys of a decoded path
// would keep their whole log entry in memory.
func boundedCopy(path tree.Path) tree.Path {
	key, bytes := make(tree.Path, 0, len(path)), 0
	for _, part := range path {
		if bytes += len(part) + 1; bytes > maxKeyBytes {
			break
		}
		key = append(key, strings.Clone(part))
	}
	return key
}
