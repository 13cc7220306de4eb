package cluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// Raft's stores have no checksums. A flipped bit in an entry's type or term, or in
// a vote, could silently make this member diverge or vote twice. So every entry and
// stable value is stored with a CRC-32C, which is verified on each read.

const checksumBytes = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksummedEntry returns a copy of entry for storage, with a checksum of its index, term, type and
// data in Extensions, which Raft leaves to the application. Followers are sent the original.
func checksummedEntry(entry *raft.Log) *raft.Log {
	stored := *entry
	stored.Extensions = entryChecksum(entry)
	return &stored
}

// verifyEntry verifies the entry that was read for index, and strips its checksum.
func verifyEntry(index uint64, entry *raft.Log) error {
	if entry.Index != index {
		return fmt.Errorf("%w: entry %d contains index %d", ErrCorrupt, index, entry.Index)
	}
	if !bytes.Equal(entry.Extensions, entryChecksum(entry)) {
		return fmt.Errorf("%w: checksum mismatch in entry %d", ErrCorrupt, entry.Index)
	}
	entry.Extensions = nil
	return nil
}

func entryChecksum(entry *raft.Log) []byte {
	head := binary.LittleEndian.AppendUint64(nil, entry.Index)
	head = binary.LittleEndian.AppendUint64(head, entry.Term)
	head = append(head, byte(entry.Type))
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, entry.Data)
	return binary.LittleEndian.AppendUint32(nil, sum)
}

// checksummedValue returns value for storage, prefixed with a checksum of key and value.
func checksummedValue(key, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	return append(binary.LittleEndian.AppendUint32(nil, sum), value...)
}

// verifyValue is the inverse of checksummedValue.
func verifyValue(key, stored []byte) ([]byte, error) {
	if len(stored) < checksumBytes || !bytes.Equal(stored, checksummedValue(key, stored[checksumBytes:])) {
		return nil, fmt.Errorf("%w: checksum mismatch in %s", ErrCorrupt, key)
	}
	return stored[checksumBytes:], nil
}
