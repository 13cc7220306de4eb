package history

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

const (
	// chunkBytes limits one response. Only a segment with a very large change needs several.
	chunkBytes = bufferBytes
	// smallChunkBytes replaces it while memory is short. It costs no more than a connection.
	smallChunkBytes = account.SmallJob / 2
	// chunkTimeout allows for a slow link.
	chunkTimeout = 30 * time.Second
	// repairPause separates the segments that repair reads or fetches, which limits it to
	// about 50 MB a second.
	repairPause = 20 * time.Millisecond
)

// Serve responds to peer.KindHistory.
func (r *Reader) Serve(_ context.Context, _ string, body []byte) ([]byte, error) {
	var revision, offset, size uint64
	if err := peer.DecodeNumbers(body, &revision, &offset, &size); err != nil {
		return nil, err
	}
	if r.Applied.Unconfirmed() || r.Applied.Tree().Revision() < revision {
		return nil, fmt.Errorf("this member has not applied revision %d yet", revision)
	}
	job := r.Account.Begin()
	defer job.End()
	data, total, found, err := r.Store.chunk(revision, int64(min(offset, maxSegmentBytes)), reserveChunk(job, size))
	found = found && revision > r.Applied.Floor()
	if !found {
		data = nil
	}
	return append(peer.EncodeNumbers(peer.Flag(found), max(r.Store.oldest(), r.Applied.Floor(), r.outlined()), uint64(total)), data...), err
}

// Relay returns the caller with which a member passes on the requests of its mirrors. It reserves
// the responses to peer.KindHistory.
func (r *Reader) Relay() peer.Caller { return relay{r} }

type relay struct{ *Reader }

func (r relay) Call(ctx context.Context, id string, kind transport.Kind, body []byte) ([]byte, error) {
	if kind != peer.KindHistory {
		return r.Peers.Call(ctx, id, kind, body)
	}
	var revision, offset, size uint64
	if err := peer.DecodeNumbers(body, &revision, &offset, &size); err != nil {
		return nil, err
	}
	job := r.Account.Begin()
	defer job.End()
	return r.Peers.Call(ctx, id, peer.KindHistory, peer.EncodeNumbers(revision, offset, uint64(reserveChunk(job, size))))
}

// reserveChunk returns how much of the requested size to send. It never waits for memory, which two
// nodes that fetch from each other could do forever. The caller asks again for the rest.
func reserveChunk(job *account.Job, requested uint64) int64 {
	size := int64(min(requested, chunkBytes))
	if size > smallChunkBytes && !job.TryReserve(account.History, 2*size) { // the chunk, and its copy in the response
		return smallChunkBytes
	}
	return size
}

// reply is a response to peer.KindHistory.
type reply struct {
	found         bool
	oldest, total uint64
	data          []byte
}

func (r *Reader) ask(ctx context.Context, id string, revision uint64, offset, size int) (reply, error) {
	body, err := r.Peers.Call(ctx, id, peer.KindHistory, peer.EncodeNumbers(revision, uint64(offset), uint64(size)))
	if err != nil {
		return reply{}, err
	}
	var found uint64
	var got reply
	got.data, err = peer.ConsumeNumbers(body, &found, &got.oldest, &got.total)
	got.found = found != 0
	return got, err
}

// search is the outcome of asking the other members for a change.
type search struct {
	segment segment
	found   bool
	// lacking counts the members that do not have the change, and silent those that may.
	lacking, silent int
	// oldest is the oldest revision of any member that responded.
	oldest uint64
}

var (
	errLacking = errors.New("the member does not have the change")
	errChanged = errors.New("the member's segment has changed between two chunks")
)

// searchPeers asks all other members for the segment with a change, and loads it from the first that has it.
// It reserves the segment in memory.
func (r *Reader) searchPeers(ctx context.Context, revision uint64, memory *Reservation) search {
	result := search{oldest: math.MaxUint64}
	for members := r.Others(); len(members) > 0; {
		id, lacking, oldest := r.probe(ctx, members, revision)
		if result.oldest = min(result.oldest, oldest); id == "" {
			result.lacking, result.silent = result.lacking+lacking, result.silent+len(members)-lacking
			break
		}
		seg, err := r.download(ctx, id, revision, memory)
		memory.Shrink(int64(cap(seg.body)))
		switch {
		case err == nil:
			return search{segment: seg, found: true}
		case errors.Is(err, errChanged):
			continue
		case errors.Is(err, errLacking), errors.Is(err, tree.ErrCorrupt):
			result.lacking++
		default:
			result.silent++
		}
		members = slices.DeleteFunc(slices.Clone(members), func(other string) bool { return other == id })
	}
	return result
}

// probe returns a member that has a change, or else how many members responded that they lack it.
func (r *Reader) probe(ctx context.Context, members []string, revision uint64) (id string, lacking int, oldest uint64) {
	ctx, cancel := context.WithTimeout(ctx, r.Peers.Timeout)
	defer cancel()
	var mu sync.Mutex
	count, lowest := 0, uint64(math.MaxUint64)
	id, _ = r.Peers.First(ctx, members, func(ctx context.Context, id string) error {
		got, err := r.ask(ctx, id, revision, 0, 0)
		if err != nil || got.found {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		count, lowest = count+1, min(lowest, got.oldest)
		return errLacking
	})
	mu.Lock()
	defer mu.Unlock()
	return id, count, lowest
}

// download loads and verifies a member's segment.
func (r *Reader) download(ctx context.Context, id string, revision uint64, memory *Reservation) (segment, error) {
	var content []byte
	for total := int64(0); total == 0 || int64(len(content)) < total; {
		if err := memory.Grow(ctx, total+chunkBytes); err != nil {
			return segment{}, err
		}
		timed, cancel := context.WithTimeout(ctx, chunkTimeout)
		got, err := r.ask(timed, id, revision, len(content), chunkBytes)
		cancel()
		switch {
		case err != nil:
			return segment{}, err
		case !got.found || len(got.data) == 0 || got.total == 0 || got.total > maxSegmentBytes:
			return segment{}, errLacking
		case total > 0 && total != int64(got.total):
			return segment{}, errChanged
		}
		if total = int64(got.total); content == nil && int64(len(got.data)) >= total {
			content = got.data
			break
		}
		if err := memory.Grow(ctx, total+chunkBytes); err != nil {
			return segment{}, err
		}
		content = append(slices.Grow(content, int(total)-len(content)), got.data...)
	}
	seg, err := decodeSegment(content)
	if err == nil && !seg.has(revision) {
		return segment{}, errLacking
	}
	return seg, err
}

// patienceRounds is how many election timeouts a reader waits for a member that may have a change.
const patienceRounds = 3

// fetch returns the segment with a change from another member, or a *CompactedError. If some
// members do not respond, it waits a while for them. If none does, this node may be the one that is
// cut off, so it waits until ctx is done.
func (s *Session) fetch(ctx context.Context, revision uint64, memory *Reservation) (segment, error) {
	r := s.Reader
	ctx, cancel := r.Peers.Tasks.Bind(ctx)
	defer cancel()
	for began := time.Now(); ; ctxutil.Sleep(ctx, r.Peers.Timeout/10) {
		result := r.searchPeers(ctx, revision, memory)
		switch {
		case result.found:
			return result.segment, nil
		case ctx.Err() != nil:
			return segment{}, fmt.Errorf("fetching the history of revision %d from another member: %w", revision, context.Cause(ctx))
		case result.silent == 0, revision <= r.Store.Stats().Floor,
			result.lacking > 0 && time.Since(began) >= patienceRounds*r.Peers.Timeout:
			return segment{}, &CompactedError{Revision: revision - 1, Oldest: max(revision, r.outlined(), r.oldestWith(min(result.oldest, r.Store.oldest())))}
		}
		s.job.Forfeit() // a partition may last
	}
}

// Survey keeps asking the other members for their oldest revisions, for Oldest, until ctx is done.
func (r *Reader) Survey(ctx context.Context) {
	for {
		select {
		case <-time.After(lifecycle.UntilTick(tickInterval)):
		case <-r.Store.gaps:
		case <-ctx.Done():
			return
		}
		r.survey(ctx)
	}
}

func (r *Reader) survey(ctx context.Context) {
	var oldest []uint64
	cut := r.Store.queue.cut.Load()
	if own := r.Store.oldest(); own > r.Applied.Floor() {
		oldest, _ = peer.All(ctx, r.Peers, r.Others(), func(ctx context.Context, id string) uint64 {
			if got, err := r.ask(ctx, id, own, 0, 0); err == nil {
				return got.oldest
			}
			return math.MaxUint64
		})
	}
	r.remote.Store(&Reach{Oldest: slices.Min(append(oldest, math.MaxUint64)), Cut: cut})
}

// Repair verifies the store's files once, and then keeps filling its newest gap from the other
// members, until ctx is done. Readers do not depend on it, but without it the history would be
// lost when all members are replaced.
func (r *Reader) Repair(ctx context.Context) {
	for after, more := uint64(0), true; more && ctx.Err() == nil; ctxutil.Sleep(ctx, repairPause) {
		if after, more = r.Store.nextFile(after); more {
			r.verify(ctx, after)
		}
	}
	for ctx.Err() == nil {
		if r.fillGap(ctx) {
			ctxutil.Sleep(ctx, repairPause)
		} else {
			lifecycle.AwaitTick(ctx, tickInterval)
		}
	}
}

// verify reads the file that has a change, which removes the file if it is damaged.
func (r *Reader) verify(ctx context.Context, revision uint64) {
	ctx, s := r.Begin(ctx)
	defer s.End()
	memory := s.NewReservation()
	_, _, _ = s.load(ctx, revision, &memory) // the next reader gets an error of the environment too
}

// fillGap fetches the segment before the store's oldest revision, and reports whether it got one.
func (r *Reader) fillGap(ctx context.Context) bool {
	stats := r.Store.Stats()
	if stats.Oldest <= max(stats.Floor, r.Applied.Floor()) || r.Applied.IsBehind() {
		return false
	}
	ctx, s := r.Begin(ctx)
	defer s.End()
	memory := s.NewReservation()
	result := r.searchPeers(ctx, stats.Oldest, &memory)
	if !result.found && result.silent == 0 {
		r.Store.giveUp(stats.Oldest)
	}
	return result.found && r.Store.fill(result.segment, stats.Oldest)
}
