package history

import (
	"cmp"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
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
	if e.Revision >= e.Oldest { // a time before the first change of a cluster that began with a restore
		return fmt.Sprintf("%v: the history does not reach back that far", errs.ErrCompacted)
	}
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
	// Ages has the node's own limits.
	Ages Ages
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
	// loading has a turn for each revision, and loadingNear for each block of nearRevisions.
	loading     turns[uint64]
	loadingNear turns[nearBlock]
	cache       cache
	bookmarks   bookmarks
	// remote is the result of the last survey, or what a mirror's member has reported.
	remote atomic.Pointer[Reach]
}

// NewReader returns a reader.
func NewReader(opt ReaderOptions) *Reader {
	r := &Reader{ReaderOptions: opt, scans: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
	r.cache.account = opt.Account
	r.buffers.New = func() any { return new(segmentBuffer) }
	r.remote.Store(&Reach{Oldest: math.MaxUint64})
	return r
}

// Reach describes the stored history of the members, as one of them knows it.
type Reach struct {
	// Oldest is the oldest revision that any member has stored.
	Oldest uint64 `json:"oldest"`
	// Cut is the revision of the last change that exceeded Limit, the size of the largest change that the
	// member stores. Limit is 0 if the member stores none.
	Cut   uint64 `json:"cut,omitempty"`
	Limit int64  `json:"limit,omitempty"`
	// Outlined is the revision of the last change of which the member has only the paths. Such a change is no Cut.
	Outlined uint64 `json:"outlined,omitempty"`
	// FirstRestore is the revision of the restore with which the cluster began, if the member has stored that.
	FirstRestore uint64 `json:"first_restore,omitempty"`
	// Ages has the member's limits, which its mirrors apply too.
	Ages
}

// Reach returns what this node knows of the stored history. It does not block.
func (r *Reader) Reach() Reach {
	remote := *r.remote.Load()
	if r.Store == nil {
		remote.Ages = cmp.Or(remote.Ages, r.Ages)
		return remote
	}
	reach := Reach{Cut: r.Store.queue.cut.Load(), Oldest: r.Store.oldest(), Limit: r.Store.limit(), FirstRestore: r.Store.Stats().FirstRestore}
	reach.Outlined, reach.Ages = r.Store.queue.outlined.Load(), r.Ages
	if remote.Cut == reach.Cut { // otherwise the others have probably dropped their history since the survey
		reach.Oldest = min(reach.Oldest, remote.Oldest)
	}
	return reach
}

// SetReach records what a mirror's member reports. A member runs Survey instead.
func (r *Reader) SetReach(reach Reach) {
	if len(r.Others()) > 0 {
		r.remote.Store(&reach)
	}
}

// Oldest returns the oldest revision that this node serves for all paths, if necessary with the changes of other
// members. It does not block.
func (r *Reader) Oldest() uint64 { return max(r.retained(), r.outlined()) }

// retained is like Oldest for the paths that are in no outline.
func (r *Reader) retained() uint64 { return r.oldestWith(r.Reach().Oldest) }

// oldestWith is like retained, given the oldest stored revision.
func (r *Reader) oldestWith(stored uint64) uint64 {
	return max(min(r.Applied.OldestRevision(), stored), r.floor(), r.Reach().FirstRestore)
}

// floor returns the revision before which the node serves nothing. The recent changes in memory may reach
// back beyond a change that no member could store, but differently on each node, and not for long.
func (r *Reader) floor() uint64 {
	reach := r.Reach()
	return max(r.Applied.Floor(), min(reach.Cut, reach.Oldest, r.Applied.Tree().Revision()))
}

// CheckFloor returns a *CompactedError for a revision that must not be served even if the node
// still has it.
func (r *Reader) CheckFloor(revision uint64) error {
	if revision < r.floor() {
		return &CompactedError{Revision: revision, Oldest: r.Oldest()}
	}
	return nil
}
