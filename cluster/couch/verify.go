package couch

import (
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"
)

// A restore, revert, import or move writes a document's history and content in one revision, as this package does.
// The item then does not show whether a service had changed the content since the history was last written.
// A checksum does: the one in the copy of the history (see known.go) or, without a copy, the one in the revision's ID.

// contradictsHistory reports whether a checksum shows that a document's content is not that of its stored history.
// It may miss a change after the history was last written.
func (d database) contradictsHistory(found document) bool {
	c := found.copy
	if c.has(found.stored) {
		return c.sum == "" || !c.covers(found.item) && c.sum != d.sumOf(found)
	}
	if !found.stored.hasSum() {
		return false
	}
	state := documentState{d.name, found.id, found.stored.ids[0], found.changed}
	if d.verified.has(state) {
		return false
	}
	if !found.stored.matches(d.sumOf(found)) {
		return true
	}
	d.verified.add(state)
	return false
}

// documentState identifies the content and the revision that a document had at one time.
type documentState struct {
	database, id, revisionID string
	changed                  uint64
}

// verifiedSet remembers documents whose content matches the checksum in their revision's ID, so that a listing without
// contents does not hash each document again. It has a fixed size, 512 KiB, and a new entry can displace another.
// It is safe for concurrent use. A nil set remembers nothing.
type verifiedSet struct {
	seed    maphash.Seed
	buckets [1 << 13]verifiedBucket
}

// verifiedBucket holds hashes of states, and 0 in its free slots.
type verifiedBucket [8]atomic.Uint64

func newVerifiedSet() *verifiedSet { return &verifiedSet{seed: maphash.MakeSeed()} }

// place returns the hash of a state, and the only bucket that can hold it.
func (s *verifiedSet) place(state documentState) (bucket *verifiedBucket, hash uint64) {
	hash = maphash.Comparable(s.seed, state)
	return &s.buckets[hash%uint64(len(s.buckets))], hash
}

func (s *verifiedSet) has(state documentState) bool {
	if s == nil {
		return false
	}
	bucket, hash := s.place(state)
	for i := range bucket {
		if bucket[i].Load() == hash {
			return true
		}
	}
	return false
}

func (s *verifiedSet) add(state documentState) {
	if s == nil {
		return
	}
	bucket, hash := s.place(state)
	for i := range bucket {
		stored := bucket[i].CompareAndSwap(0, hash)
		if stored {
			return
		}
	}
	bucket[rand.IntN(len(bucket))].Store(hash)
}
