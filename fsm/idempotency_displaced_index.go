package fsm

import (
	"math"
	"slices"
	"strconv"
	"sync"

	"example.com/gstate/tree"
)

// displacedIndex finds the chunks that may contain a hash; see idempotency_displaced.go. It is part of a keyIndex, and like
// that it can be ahead of a reader's state. The result of has still depends only on that state, because has checks each
// candidate in the reader's own chunks, and because of this invariant:
//
//	for each hash of each state: its bucket has an entry with its C, or C <= dropped
//
// A nil index is valid, and has then searches all chunks.
type displacedIndex struct {
	// mu guards the other fields. It is held for the work on one bucket, or while drop visits all.
	mu sync.Mutex
	// buckets is nil while there are no hashes. Each bucket is in the order of C.
	buckets [][]hashEntry
	// dropped is the highest C that has been dropped.
	dropped uint64
}

// hashEntry has some bits of a hash, followed by the low chunkBits of its C. A map of whole hashes would take five times the memory.
type hashEntry uint32

const (
	bucketBits, chunkBits = 13, 13
	chunkMask             = 1<<chunkBits - 1
	// An entry must tell all chunks of a state apart.
	_ uint = chunkMask - maxChunks
)

// locate returns the bucket of a hash, and its entry for the chunk 0.
func (h keyHash) locate() (bucket int, entry hashEntry) {
	mixed := uint64(h) * 0x9e3779b97f4a7c15 // spreads IDs that are not random
	return int(mixed >> (64 - bucketBits)), hashEntry(mixed>>(32-bucketBits)) &^ chunkMask
}

// chunk returns the lowest C from first on that e can stand for.
func (e hashEntry) chunk(first uint64) uint64 { return first + (uint64(e)-first)&chunkMask }

// refit returns a copy of bucket with little spare room. append would double it.
func refit(bucket []hashEntry) []hashEntry {
	return append(make([]hashEntry, 0, len(bucket)+len(bucket)/8+2), bucket...)
}

// add records a hash of the newest chunk.
func (x *displacedIndex) add(hash keyHash, chunk uint64) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.buckets == nil {
		x.buckets = make([][]hashEntry, 1<<bucketBits)
	}
	at, entry := hash.locate()
	bucket := x.buckets[at]
	if len(bucket) == cap(bucket) {
		bucket = refit(bucket)
	}
	x.buckets[at] = append(bucket, entry|hashEntry(chunk&chunkMask))
}

// drop forgets the oldest chunks, which are those from first to last.
func (x *displacedIndex) drop(first, last uint64) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	left := 0
	for at, bucket := range x.buckets {
		n := 0
		for n < len(bucket) && bucket[n].chunk(first) <= last {
			n++
		}
		bucket = slices.Delete(bucket, 0, n)
		if cap(bucket) > len(bucket)+len(bucket)/4+4 {
			bucket = refit(bucket)
		}
		x.buckets[at], left = bucket, left+len(bucket)
	}
	x.dropped = last
	if left == 0 {
		x.buckets = nil
	}
}

// lookup returns the entries that may stand for hash, and the highest C up to which the index may lack hashes.
func (x *displacedIndex) lookup(hash keyHash) (candidates []hashEntry, dropped uint64) {
	if x == nil {
		return nil, math.MaxUint64
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.buckets != nil {
		at, wanted := hash.locate()
		for _, entry := range x.buckets[at] {
			if entry&^chunkMask == wanted {
				candidates = append(candidates, entry)
			}
		}
	}
	return candidates, x.dropped
}

// has reports whether chunks, which is the item at atDisplaced in any state that shares x, contains the hash of id.
func (x *displacedIndex) has(chunks tree.Item, id keyID) bool {
	if !chunks.Exists() {
		return false
	}
	hash := hashOfKey(id)
	first, _ := chunkRange(chunks)
	candidates, dropped := x.lookup(hash)
	for _, entry := range candidates {
		chunk, _ := chunks.Child(strconv.FormatUint(entry.chunk(first), 10))
		if chunkHas(chunk, hash) {
			return true
		}
	}
	if first > dropped {
		return false
	}
	for _, chunk := range chunks.Children() {
		if keyNumber(chunk) > dropped {
			break
		}
		if chunkHas(chunk, hash) {
			return true
		}
	}
	return false
}
