package history

import (
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/peer"
)

// CompactedError is cluster.CompactedError, which documents it.
type CompactedError struct {
	// Revision is the revision that was asked for.
	Revision uint64
	// Oldest is the oldest revision that is still retained.
	Oldest uint64
}

// Error returns a message with both revisions.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("%v: revision %d is gone; the oldest retained revision is %d", errs.ErrCompacted, e.Revision, e.Oldest)
}

// Unwrap returns ErrCompacted.
func (e *CompactedError) Unwrap() error { return errs.ErrCompacted }

// ReaderOptions configures a Reader.
type ReaderOptions struct {
	Applied *applied.Publisher
	// Account pays for all that is read. Nil means no limit.
	Account *account.Account
	// Store is nil on a node that stores no history.
	Store *Store
	Peers *peer.Client
	// Others returns the members to ask for the changes that this node lacks.
	Others func() []string
}

// Reader reads the history from the recent changes in memory, from the store and from the other
// members, in that order. The methods of its sessions fail with a *CompactedError if none of them has a change.
type Reader struct {
	ReaderOptions
	// scans is a semaphore for scanning segments, which leaves CPUs to the writers.
	scans chan struct{}
	// buffers has values of type *segmentBuffer. Without it, a long scan would keep the garbage
	// collector running, which delays writes.
	buffers sync.Pool
	// trees has the rebuilt trees by scope, and segments those that are large or from other members.
	trees     shared[past]
	segments  shared[segment]
	rewinding turns[string]
	loading   turns[uint64]
	bookmarks bookmarks
	// remote is the oldest revision that other members are known to have.
	remote atomic.Uint64
}

// NewReader returns a reader.
func NewReader(opt ReaderOptions) *Reader {
	r := &Reader{ReaderOptions: opt, scans: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
	r.buffers.New = func() any { return new(segmentBuffer) }
	r.remote.Store(math.MaxUint64)
	return r
}

// Oldest returns the oldest revision that this node serves, if necessary with the changes of other
// members. It does not block.
func (r *Reader) Oldest() uint64 {
	return max(min(r.ownOldest(), r.remote.Load()), r.Applied.Floor())
}

// SetRemoteOldest records the oldest revision that a mirror's member reports. A member runs Survey instead.
func (r *Reader) SetRemoteOldest(revision uint64) {
	if len(r.Others()) > 0 {
		r.remote.Store(revision)
	}
}

// ownOldest returns the oldest revision that this node can serve without its peers.
func (r *Reader) ownOldest() uint64 {
	oldest := r.Applied.OldestRevision()
	if r.Store != nil {
		oldest = min(oldest, r.Store.oldest())
	}
	return max(oldest, r.Applied.Floor())
}

// CheckFloor returns a *CompactedError for a revision that must not be served even if the node
// still has it.
func (r *Reader) CheckFloor(revision uint64) error {
	if revision < r.Applied.Floor() {
		return &CompactedError{Revision: revision, Oldest: r.Oldest()}
	}
	return nil
}
