package logfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"example.com/gstate/tree"
)

// Raft's stores have no checksums. A flipped bit in an entry's type or term, or in
// a vote, could silently make this member diverge or vote twice. So every entry and
// stable value is stored with a CRC-32C, which is verified on each read.

const checksumBytes = 4

// Castagnoli is the CRC-32C table.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ChecksummedEntry returns a copy of entry for storage, with a checksum of its index, term, type and
// data in Extensions, which Raft leaves to the application. Followers are sent the original.
func ChecksummedEntry(entry *raft.Log) *raft.Log {
	stored := *entry
	stored.Extensions = entryChecksum(entry)
	return &stored
}

// VerifyEntry verifies the entry that was read for index, and strips its checksum.
func VerifyEntry(index uint64, entry *raft.Log) error {
	if entry.Index != index {
		return fmt.Errorf("%w: entry %d contains index %d", tree.ErrCorrupt, index, entry.Index)
	}
	if !bytes.Equal(entry.Extensions, entryChecksum(entry)) {
		return fmt.Errorf("%w: checksum mismatch in entry %d", tree.ErrCorrupt, entry.Index)
	}
	entry.Extensions = nil
	return nil
}

func entryChecksum(entry *raft.Log) []byte {
	head := binary.LittleEndian.AppendUint64(nil, entry.Index)
	head = binary.LittleEndian.AppendUint64(head, entry.Term)
	head = append(head, byte(entry.Type))
	sum := crc32.Update(crc32.Checksum(head, Castagnoli), Castagnoli, entry.Data)
	return binary.LittleEndian.AppendUint32(nil, sum)
}

// ChecksummedValue returns value for storage, prefixed with a checksum of key and value.
func ChecksummedValue(key, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, value)
	return append(binary.LittleEndian.AppendUint32(nil, sum), value...)
}

// VerifyValue is the inverse of ChecksummedValue.
func VerifyValue(key, stored []byte) ([]byte, error) {
	if len(stored) < checksumBytes || !bytes.Equal(stored, ChecksummedValue(key, stored[checksumBytes:])) {
		return nil, fmt.Errorf("%w: checksum mismatch in %s", tree.ErrCorrupt, key)
	}
	return stored[checksumBytes:], nil
}
