package fsm

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"example.com/gstate/tree"
)

// An entry is the data of one Raft log record: a batch of commands.
//
//	version   1 byte
//	checksum  4 bytes, little-endian: CRC-32C of everything after it
//	count     uvarint
//	commands  for each: its length as a uvarint, then its bytes
//
// Without the checksum, a flipped bit on one disk could make that replica diverge
// silently.
const (
	entryVersion     = 1
	entryHeaderBytes = 1 + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeEntry returns a checksummed log entry that contains the encoded commands.
func EncodeEntry(commands [][]byte) []byte {
	entry := AppendList(make([]byte, entryHeaderBytes), commands)
	entry[0] = entryVersion
	binary.LittleEndian.PutUint32(entry[1:], crc32.Checksum(entry[entryHeaderBytes:], castagnoli))
	return entry
}

// DecodeEntry verifies a log entry and returns its encoded commands, which share
// memory with entry. The error wraps [tree.ErrCorrupt] or [tree.ErrVersion].
func DecodeEntry(entry []byte) ([][]byte, error) {
	if len(entry) < entryHeaderBytes {
		return nil, fmt.Errorf("entry: %w", errShort)
	}
	if entry[0] != entryVersion {
		return nil, fmt.Errorf("%w: entry version %d is not supported by this release", tree.ErrVersion, entry[0])
	}
	body := entry[entryHeaderBytes:]
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(entry[1:]) {
		return nil, fmt.Errorf("%w: checksum mismatch in an entry of %d bytes", tree.ErrCorrupt, len(entry))
	}
	return DecodeList(body)
}

// AppendList appends a count and the length-prefixed commands to dst, and returns
// the extended slice. Log entries and forwarded batches both use this encoding.
func AppendList(dst []byte, commands [][]byte) []byte {
	size := binary.MaxVarintLen32
	for _, command := range commands {
		size += binary.MaxVarintLen32 + len(command)
	}
	dst = binary.AppendUvarint(slices.Grow(dst, size), uint64(len(commands)))
	for _, command := range commands {
		dst = binary.AppendUvarint(dst, uint64(len(command)))
		dst = append(dst, command...)
	}
	return dst
}

// DecodeList decodes a list written by [AppendList]. The commands share memory with
// data. The error wraps [tree.ErrCorrupt].
func DecodeList(data []byte) ([][]byte, error) {
	d := decoder{rest: data}
	commands := decodeList(&d, unlimited, func(d *decoder) []byte { return d.bytes(d.uvarint()) })
	if err := d.end(); err != nil {
		return nil, fmt.Errorf("list of commands: %w", err)
	}
	return commands, nil
}
