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

const sealBytes = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealedEntry returns a copy of entry for storage, with a checksum of its index, term, type and
// data in Extensions, which Raft leaves to the application. Followers are sent the original.
func sealedEntry(entry *raft.Log) *raft.Log {
	sealed := *entry
	sealed.Extensions = sumEntry(entry)
	return &sealed
}

// unsealEntry verifies the entry that was read for index, and strips its checksum.
func unsealEntry(index uint64, entry *raft.Log) error {
	if entry.Index != index {
		return fmt.Errorf("%w: entry %d contains index %d", ErrCorrupt, index, entry.Index)
	}
	if !bytes.Equal(entry.Extensions, sumEntry(entry)) {
		return fmt.Errorf("%w: checksum mismatch in entry %d", ErrCorrupt, entry.Index)
	}
	entry.Extensions = nil
	return nil
}

func sumEntry(entry *raft.Log) []byte {
	head := binary.LittleEndian.AppendUint64(nil, entry.Index)
	head = binary.LittleEndian.AppendUint64(head, entry.Term)
	head = append(head, byte(entry.Type))
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, entry.Data)
	return binary.LittleEndian.AppendUint32(nil, sum)
}

// sealedValue returns value for storage, prefixed with a checksum of key and value.
func sealedValue(key, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	return append(binary.LittleEndian.AppendUint32(nil, sum), value...)
}

// unsealValue is the inverse of sealedValue.
func unsealValue(key, sealed []byte) ([]byte, error) {
	if len(sealed) < sealBytes || !bytes.Equal(sealed, sealedValue(key, sealed[sealBytes:])) {
		return nil, fmt.Errorf("%w: checksum mismatch in %s", ErrCorrupt, key)
	}
	return sealed[sealBytes:], nil
}
