// Package commitnotice tells followers of a commit at once, so that they need not wait for
// Raft's next AppendEntries.
package commitnotice

import (
	"context"
	"sync"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/storage"
)

// A hashicorp/raft follower learns of a commit only with the next entry, or after
// CommitTimeout. That would delay a single write's visibility on followers, and the
// return of a forwarded write.
//
// So the leader sends a commit notification for a committed entry, through package pipeline or
// else as an RPC. The follower turns that RPC into an empty AppendEntries whose previous entry
// is the committed one. This is safe because the leader of that term could have
// sent the same request: it has the entry, from its own term, and has committed it.
// Raft checks the term and the previous entry as usual. The request must never
// reach the leader itself, which would step down on a message of its own term.

// notice is a commit notification: leader proposed and committed the entry at index in term.
type notice struct {
	leader      string
	index, term uint64
}

// noticeMailbox is a mailbox with one consumer that retains only the newest notification.
type noticeMailbox struct {
	// wake wakes the consumer. It has capacity 1.
	wake chan struct{}

	mu struct {
		sync.Mutex
		newest notice
	}
}

func newNoticeMailbox() *noticeMailbox { return &noticeMailbox{wake: make(chan struct{}, 1)} }

// offer stores a notification if it is the newest. It does not block.
func (m *noticeMailbox) offer(next notice) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if next.index <= m.mu.newest.index {
		return
	}
	m.mu.newest = next
	lifecycle.Wake(m.wake)
}

func (m *noticeMailbox) newest() notice {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.newest
}

// consume calls handle after each new notification, until ctx is done.
func (m *noticeMailbox) consume(ctx context.Context, handle func(context.Context)) {
	for {
		select {
		case <-m.wake:
			handle(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Receiver is the follower's side: it passes the newest notification to Raft as soon
// as the log has the entry.
type Receiver struct {
	*noticeMailbox
	stores *storage.Stores
	inject func(ctx context.Context, leader string, index, term uint64)
}

// NewReceiver returns a receiver that passes notifications to inject; see raftnet.InjectCommit.
func NewReceiver(stores *storage.Stores, inject func(ctx context.Context, leader string, index, term uint64)) *Receiver {
	return &Receiver{noticeMailbox: newNoticeMailbox(), stores: stores, inject: inject}
}

// Offer reports that leader has committed the entry with the given index and term. It does not block.
func (r *Receiver) Offer(leader string, index, term uint64) { r.offer(notice{leader, index, term}) }

// Serve handles a commit notification from the leader.
func (r *Receiver) Serve(_ context.Context, from string, body []byte) ([]byte, error) {
	var index, term uint64
	err := peer.DecodeNumbers(body, &index, &term)
	if err == nil {
		r.Offer(from, index, term)
	}
	return nil, err
}

// Run passes notifications to Raft until ctx is done.
func (r *Receiver) Run(ctx context.Context) { r.consume(ctx, r.deliver) }

// deliver waits until the log has the entry of the newest notification, and then injects the
// notification. One that arrives meanwhile supersedes it.
func (r *Receiver) deliver(ctx context.Context) {
	for {
		newest := r.newest()
		last, stored := r.stores.LastStored()
		if last >= newest.index {
			r.inject(ctx, newest.leader, newest.index, newest.term)
			return
		}
		select {
		case <-stored:
		case <-r.wake:
		case <-ctx.Done():
			return
		}
	}
}
