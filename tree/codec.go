package tree

import (
	"encoding/binary"
	"hash/crc32"
	"math"
)

// The tree encoding, version 1. Fixed-width integers are big-endian.
//
//	header    8 bytes "gs-tree\n", 2 bytes version
//	blocks    each: 4 bytes length of the payload (not 0), payload, 4 bytes CRC
//	trailer   4 bytes 0, 8 bytes number of items, 8 bytes revision, 16 bytes digest, 4 bytes CRC
//
// Each CRC is the CRC-32C of its block or trailer, including the length. The payloads hold the
// items in path order, root first. An item never spans two payloads:
//
//	key       length and bytes
//	metadata  created, modified-created, version: varints
//	content   a leaf as AppendValue writes it; or tagArray or tagObject and the number of children, which follow
//
// Changing the order of CompareKeys or what a digest covers also requires a new version.
//
//	version   since      change
//	1         the first
const (
	codecMagic   = "gs-tree\n"
	codecVersion = 1
)

const (
	// headerBytes is the length of the header.
	headerBytes = len(codecMagic) + 2

	// lengthBytes and crcBytes are the sizes of the length and checksum fields that enclose a block
	// or the trailer.
	lengthBytes = 4
	crcBytes    = 4

	// trailerBytes is the size of the trailer without its length and checksum.
	trailerBytes = 8 + 8 + len(Digest{})

	// blockBytes is the payload size at which the encoder starts a new block. It is large enough to
	// amortize calls to the writer and small enough to keep the reader's buffer small.
	blockBytes = 64 << 10

	// maxItemBytes bounds one encoded item: its key, leaf, metadata and length prefixes.
	maxItemBytes = MaxKeyBytes + MaxValueBytes + 8*binary.MaxVarintLen64

	// maxRevision bounds the revision of a decoded tree, so that later increments cannot overflow.
	maxRevision = math.MaxInt64

	// maxBlockBytes bounds a payload, so that a corrupt length is detected before allocating.
	maxBlockBytes = blockBytes + maxItemBytes
)

// castagnoli is the table for CRC-32C, which has hardware support.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// trailer summarizes the tree at the end of an encoding.
type trailer struct {
	items    uint64 // excluding the root
	revision uint64
	digest   Digest
}

// append appends the encoding of t to dst.
func (t trailer) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, t.items)
	dst = binary.BigEndian.AppendUint64(dst, t.revision)
	return append(dst, t.digest[:]...)
}

// parseTrailer is the inverse of trailer.append. src must hold trailerBytes bytes.
func parseTrailer(src []byte) trailer {
	return trailer{
		items:    binary.BigEndian.Uint64(src),
		revision: binary.BigEndian.Uint64(src[8:]),
		digest:   Digest(src[16:trailerBytes]),
	}
}
