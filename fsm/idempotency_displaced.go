package fsm

import (
	"encoding/binary"
	"strconv"

	"example.com/gstate/tree"
)

// From DisplacedKeyLevel on, a key that newer keys displace leaves its hash. A command with that key then gets
// CodeAnswered instead of being applied again. The hashes are in the keys' branch of the lifetime index:
//
//	keys.displaced.C   a chunk: 1 to chunkHashes hashes, as bytes. The numbers C are consecutive.
//	keys.closed        the highest C at the last expiry of keys. Those chunks get no more hashes, and expire next.
//
// Hashes are added to the newest chunk and dropped with the oldest, so the commands of a batch share the pages that
// they copy. A displacedIndex finds them. Buckets in the tree would need no index, but each write would copy its own pages.
var atDisplaced, atClosed = tree.Path{indexKeys, "displaced"}, tree.Path{indexKeys, "closed"}

// Replicas drop chunks by these numbers, so they must not change without a new feature level.
const (
	keyHashBytes = 8
	chunkHashes  = 128
	// chunkMemory covers a chunk, its item and its part of the displacedIndex. displacedFixedMemory covers the rest of that index.
	chunkMemory, displacedFixedMemory = 2 << 10, 384 << 10
	// The budget of the hashes is budgetPerCapacity times Key.Capacity, within these bounds. The upper one holds a million
	// hashes. It is more than a small node has for all its work, and the lower one is a third of what the smallest has.
	budgetPerCapacity  = 4
	minDisplacedMemory = 1 << 20
	maxDisplacedMemory = 16 << 20
	maxChunks          = (maxDisplacedMemory - displacedFixedMemory) / chunkMemory
	// dropDivisor is the part of a full list that is dropped at once, because each drop visits the whole index.
	dropDivisor = 128
)

// keyHash is what remains of a displaced key. With a million of them, a new key matches one with a probability of 6e-14,
// which is once in 57 years at 10,000 keyed writes a second.
type keyHash uint64

func hashOfKey(id keyID) keyHash {
	return keyHash(binary.BigEndian.Uint64(id[:]) ^ binary.BigEndian.Uint64(id[keyHashBytes:]))
}

// chunkBuffer has room for the content of a chunk.
type chunkBuffer [chunkHashes * keyHashBytes]byte

// read returns the content of chunk, which is empty if the chunk does not exist.
func (b *chunkBuffer) read(chunk tree.Item) []byte {
	n, _ := chunk.Value().Reader().Read(b[:])
	return b[:n]
}

// chunkHas reports whether chunk exists and contains hash.
func chunkHas(chunk tree.Item, hash keyHash) bool {
	for rest := new(chunkBuffer).read(chunk); len(rest) > 0; rest = rest[keyHashBytes:] {
		if keyHash(binary.BigEndian.Uint64(rest)) == hash {
			return true
		}
	}
	return false
}

// chunkLimit returns how many chunks there may be for a Key.Capacity.
func chunkLimit(capacity uint64) int {
	budget := max(budgetPerCapacity*min(capacity, maxDisplacedMemory/budgetPerCapacity), minDisplacedMemory)
	return int((budget - displacedFixedMemory) / chunkMemory)
}

// displacedMemory returns the memory of chunks, which is the item at atDisplaced, and of their index.
func displacedMemory(chunks tree.Item) int64 {
	if !chunks.Exists() {
		return 0
	}
	return displacedFixedMemory + int64(chunks.Len())*chunkMemory
}

// chunkRange returns the lowest and the highest C of chunks, or zeros if there are none.
func chunkRange(chunks tree.Item) (first, last uint64) {
	oldest, exists := firstChild(chunks)
	if !exists {
		return 0, 0
	}
	first = keyNumber(oldest)
	return first, first + uint64(chunks.Len()-1)
}

func (l lifetimeIndex) closedChunk() uint64 {
	closed, _ := l.edit.Get(atClosed)
	return uint64(closed.Value().Int())
}

// keepHash stores the hash of a displaced key, and drops old hashes to make room. If the capacity was lowered, the
// excess is dropped over many commands.
func (l lifetimeIndex) keepHash(id keyID, capacity uint64) {
	chunks, _ := l.edit.Get(atDisplaced)
	first, number := chunkRange(chunks)
	name := strconv.FormatUint(number, 10)
	newest, _ := chunks.Child(name)
	var buffer chunkBuffer
	content, closed := buffer.read(newest), l.closedChunk()
	if number <= closed || len(content) == len(buffer) {
		count, limit := chunks.Len(), chunkLimit(capacity)
		if count >= limit {
			dropped := min(count-limit+limit/dropDivisor, maxChunks/dropDivisor)
			l.dropChunksUpTo(first + uint64(dropped) - 1)
		}
		content, number = buffer[:0], max(number, closed)+1
		name = strconv.FormatUint(number, 10)
	}
	hash := hashOfKey(id)
	l.set(tree.Path{atDisplaced[0], atDisplaced[1], name}, tree.BytesValue(binary.BigEndian.AppendUint64(content, uint64(hash))))
	l.keys.displacedKeys().add(hash, number)
}

// dropChunksUpTo drops the chunks whose C is at most last.
func (l lifetimeIndex) dropChunksUpTo(last uint64) {
	chunks, exists := l.edit.Get(atDisplaced)
	first, _ := chunkRange(chunks)
	if !exists || first > last {
		return
	}
	l.keys.displacedKeys().drop(first, last)
	for number := first; number <= last; number++ {
		l.removeFrom(atDisplaced, strconv.FormatUint(number, 10))
	}
}

// expireHashes drops the hashes that were stored before its previous call, and reports whether any are left.
func (l lifetimeIndex) expireHashes() bool {
	l.dropChunksUpTo(l.closedChunk())
	chunks, left := l.edit.Get(atDisplaced)
	if left {
		_, number := chunkRange(chunks)
		l.set(atClosed, tree.IntValue(int64(number)))
	}
	return left
}
