package cluster

import (
	"runtime"
	"sync"
	"weak"
)

// Share returns an option by which independent users of one node find each other, so that they can share
// one watch or combine their writes. Package recipe uses it to claim tasks for all waiting workers together.
// It is an option so that it also passes through a wrapper of [Node.Watch].
//
// When the iteration starts, even if its context is done, the option replaces *value by the pointer that an
// earlier watch of the node has shared under the same key and type. If there is none, it shares *value, which
// must not be nil. The node forgets a value that nothing else refers to. The option does not affect the events.
func Share[K comparable, V any](key K, value **V) WatchOption {
	type typedKey struct{ key K } // differs for each K and V
	return func(o *watchOptions) {
		o.share = func(s *sharedValues) {
			s.mu.Lock()
			defer s.mu.Unlock()
			earlier, _ := s.values[typedKey{key}].(weak.Pointer[V])
			if found := earlier.Value(); found != nil {
				*value = found
				return
			}
			entry := sharedEntry{typedKey{key}, weak.Make(*value)}
			s.values[entry.key] = entry.pointer
			runtime.AddCleanup(*value, s.forget, entry)
		}
	}
}

// sharedValues has a weak pointer for each key of Share.
type sharedValues struct {
	mu     sync.Mutex
	values map[any]any
}

type sharedEntry struct{ key, pointer any }

func newSharedValues() *sharedValues { return &sharedValues{values: map[any]any{}} }

// forget deletes an entry, unless its key has a new value.
func (s *sharedValues) forget(entry sharedEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values[entry.key] == entry.pointer {
		delete(s.values, entry.key)
	}
}
