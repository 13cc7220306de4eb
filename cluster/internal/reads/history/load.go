package history

import (
	"context"
	"time"
)

// A reader learns the range of a peer's segment only by fetching it. The readers within a block of nearRevisions
// therefore load one at a time. A turn ends after nearTurn, because its reader may be waiting for a peer or for memory.
const nearRevisions, nearTurn = 1 << 14, 250 * time.Millisecond

// nearBlock identifies such a turn. Readers of the node's own files do not wait behind those that need a peer.
type nearBlock struct {
	number uint64
	stored bool
}

// cached returns the cache's segment with a change, or nil. The cache serves nothing that the node reports as gone.
func (r *Reader) cached(revision uint64) *segment { return r.cache.find(revision, r.retained()) }

// findSegment returns the segment with a change if a reader has loaded it, and otherwise nil.
func (r *Reader) findSegment(revision uint64) *segment {
	seg := r.cached(revision)
	if seg == nil {
		seg, _ = r.segments.find("", revision)
	}
	return seg
}

// claimSegment is like findSegment, and reserves the segment. If there is one, it first ends the caller's turn.
// It does not hold the segment while it waits.
func (s *Session) claimSegment(ctx context.Context, revision uint64, memory *Reservation, endTurn func()) (*segment, error) {
	for {
		seg := s.findSegment(revision)
		if seg == nil {
			return nil, nil
		}
		if endTurn(); memory.covers(int64(len(seg.body))) {
			return seg, nil
		}
		if err := memory.Grow(ctx, int64(len(seg.body))); err != nil {
			return nil, err
		}
	}
}

// sharedSegment returns the segment with a change from another reader, the store or a peer, and reserves it in memory.
func (s *Session) sharedSegment(ctx context.Context, revision uint64, memory *Reservation) (*segment, error) {
	end := func() {}
	// A session that holds memory takes no turn, because the reader ahead may be waiting for that memory.
	if s.reserved <= minSharedBytes && s.cached(revision) == nil {
		end = s.loading.take(ctx, revision)
	}
	defer end()
	if seg, err := s.claimSegment(ctx, revision, memory, end); seg != nil || err != nil {
		return seg, err
	}
	size, stored := s.Store.size(revision)
	if !stored {
		size = chunkBytes
	}
	if err := memory.Grow(ctx, size); err != nil {
		return nil, err
	}
	endNear := s.loadingNear.take(ctx, nearBlock{revision / nearRevisions, stored})
	defer endNear()
	defer time.AfterFunc(nearTurn, endNear).Stop()
	if seg, err := s.claimSegment(ctx, revision, memory, func() { endNear(); end() }); seg != nil || err != nil {
		return seg, err
	}
	return s.loadAndShare(ctx, revision, memory)
}

// loadAndShare loads or fetches the segment with a change, and offers it to the other readers.
func (s *Session) loadAndShare(ctx context.Context, revision uint64, memory *Reservation) (*segment, error) {
	confirmed := !s.Applied.Unconfirmed()
	seg, stored, err := s.load(ctx, revision, memory)
	if !stored && err == nil {
		seg, err = s.fetch(ctx, revision, memory)
	}
	if err != nil {
		return nil, err
	}
	if len(seg.body) > bufferBytes || !stored && len(seg.body) >= minSharedBytes {
		s.segments.add("", seg.after+1, seg.last, seg.memory(), &seg)
	}
	if confirmed && seg.after >= s.retained() {
		s.cache.add(&seg)
	}
	return &seg, nil
}

// load is Store.load into newly reserved memory.
func (s *Session) load(ctx context.Context, revision uint64, memory *Reservation) (seg segment, found bool, err error) {
	size, _ := s.Store.size(revision)
	if err := memory.Grow(ctx, size); err != nil {
		return segment{}, false, err
	}
	return s.Store.load(revision, nil)
}
