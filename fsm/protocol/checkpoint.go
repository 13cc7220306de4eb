package protocol

import (
	"encoding/binary"

	"example.com/gstate/tree"
)

// Checkpoint is the digest of a replica's state at one log index. A
// [KindCheckpoint] command makes every replica record its digest at the same index.
// The next such command carries the digest that a quorum recorded, and a replica
// that recorded a different one stops.
//
// The digest covers the tree, item lifetimes, settings, the clock and the sessions,
// but not the results stored in sessions. It detects replicas that applied the log
// differently. It does not detect memory corruption in data that is not written
// again.
type Checkpoint struct {
	// Index is the index of the log entry with the checkpoint command, or 0 for no
	// checkpoint.
	Index uint64
	// Digest is the digest of the state at that command.
	Digest tree.Digest
}

// EncodeCheckpoint returns an encoded [KindCheckpoint] command. expected is the
// previous checkpoint as a quorum recorded it, or the zero Checkpoint.
func EncodeCheckpoint(expected Checkpoint) []byte {
	return AppendCommand(nil, KindCheckpoint, Header{}, AppendCheckpoint(nil, expected))
}

// AppendCheckpoint appends the encoding of c to dst and returns the extended slice.
func AppendCheckpoint(dst []byte, c Checkpoint) []byte {
	return append(binary.AppendUvarint(dst, c.Index), c.Digest[:]...)
}

// DecodeCheckpoint decodes a checkpoint written by [AppendCheckpoint]. The error
// wraps [tree.ErrCorrupt].
func DecodeCheckpoint(data []byte) (Checkpoint, error) {
	d := Decoder{Rest: data}
	return decodeCheckpoint(&d), d.End()
}

func decodeCheckpoint(d *Decoder) Checkpoint {
	c := Checkpoint{Index: d.Uvarint()}
	copy(c.Digest[:], d.Bytes(uint64(len(c.Digest))))
	return c
}
