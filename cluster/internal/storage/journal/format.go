package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/tree"
)

// The file is a ring of sectors. A position counts sectors over all laps, so it never repeats.
// Each sector has a header of its own, because a disk writes a sector entirely or not at all:
//
//	checksum  4 bytes  CRC-32C of the rest, seeded with the journal's ID and the sector's number
//	start     8 bytes  position of the commit's first sector, or 0 if the sector was never used
//	length    4 bytes  bytes of entries in the whole commit
//
// A torn commit therefore has sectors that are valid but older, and damage gives invalid ones.
const (
	sectorBytes  = 512
	headerBytes  = 16
	payloadBytes = sectorBytes - headerBytes
	// A commit fills whole blocks, so that no write touches a block with acknowledged entries.
	blockBytes   = 4096
	blockSectors = blockBytes / sectorBytes
	// entryHeaderBytes covers index, term, time, type, and the lengths of data and extensions.
	entryHeaderBytes = 8 + 8 + 8 + 1 + 4 + 4

	formatVersion   = 1
	checkpointBytes = 1 + 4 + 4 + 8
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	order      = binary.LittleEndian
)

// checkpoint identifies a journal, and says how much of it the base has. The base stores it.
type checkpoint struct {
	id, sectors uint32
	// tail is the position of the first commit that is not in the base.
	tail uint64
}

func (c checkpoint) encode() []byte {
	b := order.AppendUint32([]byte{formatVersion}, c.id)
	return order.AppendUint64(order.AppendUint32(b, c.sectors), c.tail)
}

func decodeCheckpoint(b []byte) (c checkpoint, err error) {
	if len(b) > 0 && b[0] > formatVersion {
		return c, fmt.Errorf("%w: the journal has format %d", tree.ErrVersion, b[0])
	}
	if len(b) == checkpointBytes && b[0] == formatVersion {
		c = checkpoint{id: order.Uint32(b[1:]), sectors: order.Uint32(b[5:]), tail: order.Uint64(b[9:])}
	}
	if c.sectors == 0 || c.sectors%blockSectors != 0 || c.tail == 0 || c.tail%blockSectors != 0 || c.tail >= 1<<63 {
		return c, fmt.Errorf("%w: invalid journal checkpoint %x", tree.ErrCorrupt, b)
	}
	return c, nil
}

func (c checkpoint) fileBytes() int64 { return int64(c.sectors) * sectorBytes }

// offset returns where in the file the sector at position lies.
func (c checkpoint) offset(position uint64) int64 {
	return int64(position%uint64(c.sectors)) * sectorBytes
}

// checksum depends on the sector's place, so that a misdirected write is detected.
func (c checkpoint) checksum(sector []byte, position uint64) uint32 {
	return crc32.Update(c.id^uint32(position%uint64(c.sectors)), castagnoli, sector[4:sectorBytes])
}

// stamp writes the headers of the sectors in buf, which belong at position.
func (c checkpoint) stamp(buf []byte, position, start uint64, length uint32) {
	for ; len(buf) > 0; buf, position = buf[sectorBytes:], position+1 {
		order.PutUint64(buf[4:], start)
		order.PutUint32(buf[12:], length)
		order.PutUint32(buf, c.checksum(buf, position))
	}
}

// encodedBytes returns the length of a commit with these entries.
func encodedBytes(entries []*raft.Log) (length uint64) {
	for _, entry := range entries {
		length += entryHeaderBytes + uint64(len(entry.Data)) + uint64(len(entry.Extensions))
	}
	return length
}

// sectorsFor returns how many sectors a commit of the given length occupies.
func sectorsFor(length uint64) uint64 {
	const perBlock = blockSectors * payloadBytes
	return max(1, (length+perBlock-1)/perBlock) * blockSectors
}

// encodeEntries fills buf with entries and zeros, and leaves room for the sectors' headers.
func encodeEntries(buf []byte, entries []*raft.Log) {
	at := 0
	put := func(b []byte) {
		for len(b) > 0 {
			if at%sectorBytes == 0 {
				at += headerBytes
			}
			n := copy(buf[at:at-at%sectorBytes+sectorBytes], b)
			at, b = at+n, b[n:]
		}
	}
	for _, entry := range entries {
		var head [entryHeaderBytes]byte
		order.PutUint64(head[0:], entry.Index)
		order.PutUint64(head[8:], entry.Term)
		if !entry.AppendedAt.IsZero() {
			order.PutUint64(head[16:], uint64(entry.AppendedAt.UnixNano()))
		}
		head[24] = byte(entry.Type)
		order.PutUint32(head[25:], uint32(len(entry.Data)))
		order.PutUint32(head[29:], uint32(len(entry.Extensions)))
		put(head[:])
		put(entry.Data)
		put(entry.Extensions)
	}
	clear(buf[at:])
}

// decodeEntries appends the entries in a commit's payload, to which they keep references.
func decodeEntries(entries []*raft.Log, b []byte) (_ []*raft.Log, ok bool) {
	for len(b) >= entryHeaderBytes {
		entry := &raft.Log{Index: order.Uint64(b), Term: order.Uint64(b[8:]), Type: raft.LogType(b[24])}
		if nanos := int64(order.Uint64(b[16:])); nanos != 0 {
			entry.AppendedAt = time.Unix(0, nanos)
		}
		data := uint64(order.Uint32(b[25:]))
		end := data + uint64(order.Uint32(b[29:]))
		if b = b[entryHeaderBytes:]; end > uint64(len(b)) {
			return nil, false
		}
		entry.Data, entry.Extensions, b = b[:data:data], b[data:end:end], b[end:]
		entries = append(entries, entry)
	}
	return entries, len(b) == 0
}
