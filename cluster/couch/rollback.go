package couch

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster"
)

// A cluster that is rolled back issues revisions a second time, at a later time. A sequence therefore has
// the time of its database's last change, like a cluster.Position. The time of the node's last change would
// be cheaper, but clients compare sequences to see whether a database has changed.

const (
	// timeLookupTimeout keeps feeds available while the member that has the history is not.
	timeLookupTimeout = time.Second
	maxCachedTimes    = 1024
)

// timeCache has the times of revisions, so that polling an idle database does not read the stored history.
type timeCache struct {
	mu    sync.Mutex
	times map[uint64]int64
}

// timeOf returns when a revision that the node has reached was created, in microseconds since the Unix
// epoch, or 0 if that is not known.
func (h *handler) timeOf(ctx context.Context, revision uint64) int64 {
	cache := &h.times
	cache.mu.Lock()
	created, cached := cache.times[revision]
	cache.mu.Unlock()
	if cached {
		return created
	}
	ctx, cancel := context.WithTimeout(ctx, timeLookupTimeout)
	defer cancel()
	at, _, err := h.node.Origin(ctx, revision)
	if err != nil && !errors.Is(err, cluster.ErrCompacted) {
		return 0
	}
	if !at.IsZero() {
		created = at.UnixMicro()
	}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.times == nil || len(cache.times) >= maxCachedTimes {
		cache.times = make(map[uint64]int64)
	}
	cache.times[revision] = created
	return created
}

// upTo returns s for the positions up to revision.
func (h *handler) upTo(ctx context.Context, s sequencer, revision uint64) sequencer {
	if s.origin != "" && s.revision != revision {
		s.revision, s.time = revision, h.timeOf(ctx, revision)
	}
	return s
}

// isReissued reports whether the revision of a sequence, which the node has reached, was lost in a rollback.
func (h *handler) isReissued(ctx context.Context, given sequence) bool {
	return given.time != 0 && h.timeOf(ctx, given.revision) > given.time
}
