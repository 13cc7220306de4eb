package readindex

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// A follower applies an entry that the leader has announced (package commitnotice) before the leader's commit index
// reaches it. A read must include that entry if any follower may have shown it. Including every announced entry would
// make reads wait for the followers' disks, so the leader asks the followers what they have stored.

// bounds is what the leader records in step 2. No node has applied an entry beyond max(commit, announced), and
// only the members in told have applied one beyond commit.
type bounds struct {
	commit, announced uint64
	told              []string
}

// record is step 2.
func (r *Reader) record(own leadership.Established) (b bounds) {
	if r.Announced != nil {
		b.announced, b.told = r.Announced(own.Term)
	}
	b.commit = r.Raft.CommitIndex() // read last, so that it covers what was announced to other members
	return b
}

// lowestIndex returns the lowest index within b that includes whatever any node had applied when b was recorded.
func (r *Reader) lowestIndex(ctx context.Context, own leadership.Established, b bounds) uint64 {
	if b.announced <= b.commit {
		return b.commit
	}
	index, err := r.unlessApplied(ctx, b.announced, func(ctx context.Context) (uint64, error) {
		stored, err := peer.All(ctx, r.Peers, b.told, func(ctx context.Context, id string) uint64 {
			var term, last uint64
			err := r.Peers.CallNumbers(ctx, id, peer.KindStored, nil, &term, &last)
			if err != nil || term > own.Term { // a later leader may have readmitted the member without its log
				return b.announced
			}
			return last
		})
		// If this leader has readmitted a member, it has committed everything that the member has lost.
		return min(b.announced, slices.Max(append(stored, r.Raft.CommitIndex()))), err
	})
	if err != nil {
		return b.announced
	}
	return index
}

// unlessApplied returns the result of ask, or index as soon as this node has applied it.
func (r *Reader) unlessApplied(ctx context.Context, index uint64, ask func(context.Context) (uint64, error)) (uint64, error) {
	if r.Applied.Reached(index) {
		return index, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.Tasks.Go(func(context.Context) {
		defer cancel()
		_, _ = r.Applied.Await(ctx, func(fsm.State) bool { return r.Applied.Reached(index) }) // checked below
	})
	asked, err := ask(ctx)
	if r.Applied.Reached(index) {
		return index, nil
	}
	return asked, err
}

// ServeStored returns this node's term and the index of its last stored entry, which bounds what it has ever
// applied. The applied index does not, because a restart resets it. ServeStored does not wait for the disk.
func (r *Reader) ServeStored(ctx context.Context, from string, _ []byte) ([]byte, error) {
	last := r.Raft.LastIndex()
	term, err := r.ServeTerm(ctx, from, nil)
	if err != nil {
		return nil, err
	}
	return append(term, peer.EncodeNumbers(last)...), nil
}

// askAsVoter gets a read index from the leader for a voter, which receives announcements. The last announced entry
// normally reaches the voter before the leader's response does, so the leader need not ask anyone.
func (r *Reader) askAsVoter(ctx context.Context, leader string) (uint64, error) {
	request := peer.EncodeNumbers(r.Raft.CurrentTerm())
	exact := func(ctx context.Context) (index uint64, err error) {
		err = r.Peers.CallNumbers(ctx, leader, peer.KindReadInTerm, request, &index)
		return index, err
	}
	if r.Applied.Level() < protocol.AnnounceEntriesLevel {
		return exact(ctx) // the leader may not know KindReadAnnounced
	}
	var index, announced uint64
	err := r.Peers.CallNumbers(ctx, leader, peer.KindReadAnnounced, request, &index, &announced)
	if err != nil || announced == 0 {
		return index, err
	}
	// The entry may wait for this node's disk, or never be committed.
	return r.unlessApplied(ctx, index, exact)
}

// ServeReadAnnounced is like ServeReadInTerm, but may respond with an index that is only announced, and says so.
func (r *Reader) ServeReadAnnounced(ctx context.Context, from string, body []byte) ([]byte, error) {
	own, b, confirmed, err := r.recordFor(from, body)
	if err != nil {
		return nil, err
	}
	if confirmed && b.announced > b.commit {
		return peer.EncodeNumbers(b.announced, peer.Flag(true)), nil
	}
	index, err := r.indexFor(ctx, from, own, b, confirmed)
	return append(index, peer.EncodeNumbers(peer.Flag(false))...), err
}
