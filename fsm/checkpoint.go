package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"example.com/gstate/tree"
)

// ErrDiverged means that a replica's state differs from the state of the quorum.
var ErrDiverged = errors.New("this node's state has diverged from the quorum's")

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

// DivergedError is the reason a replica stops when its checkpoint differs from the
// quorum's. It wraps [ErrDiverged].
type DivergedError struct {
	// Own is this replica's checkpoint.
	Own Checkpoint
	// Agreed is the quorum's digest at the same index.
	Agreed tree.Digest
}

// Error returns a message with the log index and both digests.
func (e *DivergedError) Error() string {
	return fmt.Sprintf("%v: at entry %d its digest is %v, but the quorum's is %v", ErrDiverged, e.Own.Index, e.Own.Digest, e.Agreed)
}

// Unwrap returns [ErrDiverged].
func (e *DivergedError) Unwrap() error { return ErrDiverged }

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
	d := decoder{rest: data}
	return decodeCheckpoint(&d), d.end()
}

func decodeCheckpoint(d *decoder) Checkpoint {
	c := Checkpoint{Index: d.uvarint()}
	copy(c.Digest[:], d.bytes(uint64(len(c.Digest))))
	return c
}

// compare returns a *DivergedError if this replica recorded a different digest at
// the agreed checkpoint. A replica that skipped the checkpoint by installing a
// snapshot has nothing to compare.
func (s State) compare(expected Checkpoint) error {
	if expected.Index != s.Checkpoint.Index || expected == s.Checkpoint || expected.Index == 0 {
		return nil
	}
	return &DivergedError{Own: s.Checkpoint, Agreed: expected.Digest}
}

// checkpoint records the digest of the current state. Members of different releases
// compare digests, so changing this computation requires a new feature level.
func (b *batch) checkpoint(index uint64, expected Checkpoint) {
	sum := sha256.New()
	for _, part := range []*tree.Tree{b.draft.Tree(), b.draft.lifetimes.edit.Tree(), b.draft.settings} {
		digest := part.Digest()
		sum.Write(digest[:])
	}
	sum.Write(binary.AppendUvarint(nil, b.state.Clock))
	sum.Write(b.sessions.summary())
	b.state.Compared = b.state.unchanged && expected == b.state.Checkpoint
	b.state.unchanged = true
	b.state.Checkpoint = Checkpoint{Index: index, Digest: tree.Digest(sum.Sum(nil)[:len(tree.Digest{})])}
}
