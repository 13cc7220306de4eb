package system

import (
	"encoding/binary"
	"encoding/gob"
	"io"
	"maps"
	"slices"
	"sync"
)

// store is the state machine for systems that have none of their own.
type store struct {
	mu       sync.RWMutex
	values   map[string]string
	watchers map[string][]*watcher
}

// watcher holds the newest value of a key that has not been delivered yet.
type watcher struct{ latest chan string }

func newStore() *store {
	return &store{values: map[string]string{}, watchers: map[string][]*watcher{}}
}

// encode returns a log entry with one write.
func encode(key, value string) []byte {
	return appendWrite(make([]byte, 0, len(key)+len(value)+4), key, value)
}

// appendWrite adds a write to an entry.
func appendWrite(entry []byte, key, value string) []byte {
	entry = append(binary.AppendUvarint(entry, uint64(len(key))), key...)
	return append(binary.AppendUvarint(entry, uint64(len(value))), value...)
}

func (s *store) apply(entry []byte) {
	next := func() string {
		length, n := binary.Uvarint(entry)
		text := string(entry[n : n+int(length)])
		entry = entry[n+int(length):]
		return text
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(entry) > 0 {
		key, value := next(), next()
		s.values[key] = value
		for _, w := range s.watchers[key] {
			w.notify(value)
		}
	}
}

// notify replaces any undelivered value. The caller must hold the store's lock.
func (w *watcher) notify(value string) {
	select {
	case <-w.latest:
	default:
	}
	w.latest <- value
}

func (s *store) get(key string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.values[key]
}

// watch calls onValue with new values of a key until done is closed.
func (s *store) watch(done <-chan struct{}, key string, ready func(), onValue func(string)) {
	w := &watcher{make(chan string, 1)}
	s.mu.Lock()
	s.watchers[key] = append(s.watchers[key], w)
	s.mu.Unlock()
	defer s.unwatch(key, w)
	ready()
	for {
		select {
		case value := <-w.latest:
			onValue(value)
		case <-done:
			return
		}
	}
}

func (s *store) unwatch(key string, w *watcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchers[key] = slices.DeleteFunc(s.watchers[key], func(other *watcher) bool { return other == w })
}

// clone returns a copy of all values.
func (s *store) clone() map[string]string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.values)
}

func save(values map[string]string, to io.Writer) error { return gob.NewEncoder(to).Encode(values) }

func (s *store) load(from io.Reader) error {
	values := map[string]string{}
	if err := gob.NewDecoder(from).Decode(&values); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}
