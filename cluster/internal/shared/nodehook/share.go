package nodehook

import (
	"runtime"
	"sync"
	"weak"
)

// Shared lets independent users of one node find each other, so that they can share one watch or combine their writes.
// It has a weak pointer for each key of [Share], and is safe for concurrent use.
type Shared struct {
	mu     sync.Mutex
	values map[any]any
}

type sharedEntry struct{ key, pointer any }

// NewShared returns an empty set of values.
func NewShared() *Shared { return &Shared{values: map[any]any{}} }

// Share returns the value that an earlier call has shared under the same key and type. If there is none, it shares
// and returns fresh, which must not be nil. s forgets a value that nothing else refers to.
func Share[K comparable, V any](s *Shared, key K, fresh *V) *V {
	type typedKey struct{ key K } // differs for each K and V
	s.mu.Lock()
	defer s.mu.Unlock()
	earlier, _ := s.values[typedKey{key}].(weak.Pointer[V])
	found := earlier.Value()
	if found != nil {
		return found
	}
	entry := sharedEntry{typedKey{key}, weak.Make(fresh)}
	s.values[entry.key] = entry.pointer
	runtime.AddCleanup(fresh, s.forget, entry)
	return fresh
}

// forget deletes an entry, unless its key has a new value.
func (s *Shared) forget(entry sharedEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values[entry.key] == entry.pointer {
		delete(s.values, entry.key)
	}
}
