package tree

import "unsafe"

// PrefetchPaths is the number of paths that [Edit.Prefetch] loads at once.
const PrefetchPaths = 32

// Prefetch loads items into the processor's cache, so that operations on them run faster. It has no
// other effect. Each element of paths begins with a path as [AppendPath] encodes it. Elements that
// are malformed, or whose item does not exist, are ignored.
//
// An operation on a cold item waits for several cache misses in turn. Prefetch makes each of those
// steps for all paths together, so that the misses overlap.
func (e *Edit) Prefetch(paths *[PrefetchPaths][]byte) {
	var found [PrefetchPaths]*record
	items := found[:0]
	for _, path := range paths {
		if r := e.root.descendEncoded(path); r != nil {
			items = append(items, r)
		}
	}
	// No branch in these loops may depend on memory that is not loaded yet.
	var sum byte
	for _, r := range items {
		sum += byte(len(r.key)) + r.digest[len(r.digest)-1]
	}
	for _, r := range items {
		sum += endBytes(r.key)
		if r.value.Kind() == String {
			sum += endBytes(r.value.Str())
		}
	}
	e.prefetched = sum
}

// descendEncoded is like descend for an encoded path. It need not read the record that it returns.
func (r *record) descendEncoded(path []byte) *record {
	if len(path) == 0 {
		return nil
	}
	s := scanner{src: path}
	for keys := s.uvarint(); keys > 0 && r != nil; keys-- {
		key := s.bytes(MaxKeyBytes, "key")
		if s.err != nil {
			return nil
		}
		r = r.child(unsafe.String(unsafe.SliceData(key), len(key)))
	}
	return r
}

// endBytes reads the first, the middle and the last byte of s.
func endBytes(s string) byte {
	if s == "" {
		return 0
	}
	return s[0] + s[len(s)/2] + s[len(s)-1]
}
