package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// ErrDiverged means that a replica's state differs from the state of the quorum.
var ErrDiverged = errors.New("this node's state has diverged from the quorum's")

// DivergedError is the reason a replica stops when its checkpoint differs from the
// quorum's. It wraps [ErrDiverged].
type DivergedError struct {
	// Own is this replica's checkpoint.
	Own protocol.Checkpoint
	// Agreed is the quorum's digest at the same index.
	Agreed tree.Digest
}

// Error returns a message with the log index and both digests.
func (e *DivergedError) Error() string {
	return fmt.Sprintf("%v: at entry %d its digest is %v, but the quorum's is %v", ErrDiverged, e.Own.Index, e.Own.Digest, e.Agreed)
}

// Unwrap returns [ErrDiverged].
func (e *DivergedError) Unwrap() error { return ErrDiverged }

// compare returns a *DivergedError if this replica recorded a different digest at
// the agreed checkpoint. A replica that skipped the checkpoint by installing a
// snapshot has nothing to compare.
func (s State) compare(expected protocol.Checkpoint) error {
	if expected.Index != s.Checkpoint.Index || expected == s.Checkpoint || expected.Index == 0 {
		return nil
	}
	return &DivergedError{Own: s.Checkpoint, Agreed: expected.Digest}
}

// checkpoint records the digest of the current state. Members of different releases
// compare digests, so changing this computation requires a new feature level.
func (b *batch) checkpoint(index uint64, expected protocol.Checkpoint) {
	sum := sha256.New()
	for _, part := range []*tree.Tree{b.draft.Tree(), b.draft.lifetimes.edit.Tree(), b.draft.settings} {
		digest := part.Digest()
		sum.Write(digest[:])
	}
	sum.Write(binary.AppendUvarint(nil, b.state.Clock))
	sum.Write(b.sessions.summary())
	b.state.Compared = b.state.unchanged && expected == b.state.Checkpoint
	b.state.unchanged = true
	b.state.Checkpoint = protocol.Checkpoint{Index: index, Digest: tree.Digest(sum.Sum(nil)[:len(tree.Digest{})])}
}
