// Package commitnotice tells followers of a commit at once, so that they need not wait for
// Raft's next AppendEntries. Among three voters it tells them even earlier; see announce.go.
package commitnotice

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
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
	// announced reports, on the leader, that the entry is committed only once the receiver has stored it.
	announced bool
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

// offer stores a notification if it is the newest. It does not block. The term counts first, because an announced
// entry may be replaced, and its index must not hide the next leader's notifications.
func (m *noticeMailbox) offer(next notice) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if cmp.Or(cmp.Compare(next.term, m.mu.newest.term), cmp.Compare(next.index, m.mu.newest.index)) <= 0 {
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
func (r *Receiver) Offer(leader string, index, term uint64) {
	r.offer(notice{leader: leader, index: index, term: term})
}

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

// Notifier is the leader's side: it sends commit notifications to all other members.
type Notifier struct {
	component.Env
	Raft *raftstate.Ref
	// Pipeline sends a notification without an RPC, if it can; see raftnet.Transport.NotifyCommit.
	Pipeline func(ctx context.Context, member string, index, term uint64, announced bool) bool
	senders  atomic.Pointer[[]*sender]
	// announced is nil until the first announcement.
	announced atomic.Pointer[announcement]
}

// sender notifies one follower of the newest commit.
// One message is in flight at a time, and later commits go with the next.
type sender struct {
	*noticeMailbox
	member string
	// calls has the notifications that no pipeline has taken. They have their own goroutine, because an RPC
	// takes a round trip, and the pipeline may be ready for the next notification sooner.
	calls *noticeMailbox
	// stop ends both goroutines.
	stop context.CancelFunc
}

// startSender starts a sender for one member, which runs until ctx is done or it is stopped. A lost notification is
// harmless, because Raft's next AppendEntries carries the commit index.
func (n *Notifier) startSender(ctx context.Context, member string) *sender {
	ctx, stop := context.WithCancel(ctx)
	s := &sender{noticeMailbox: newNoticeMailbox(), member: member, calls: newNoticeMailbox(), stop: stop}
	n.Tasks.Go(func(context.Context) {
		s.consume(ctx, func(ctx context.Context) {
			next := s.newest()
			sent := n.Pipeline(ctx, member, next.index, next.term, next.announced)
			if !sent {
				s.calls.offer(next)
			}
		})
	})
	n.Tasks.Go(func(context.Context) {
		s.calls.consume(ctx, func(ctx context.Context) { n.call(ctx, member, s.calls.newest()) })
	})
	return s
}

// call sends a notification as an RPC.
func (n *Notifier) call(ctx context.Context, member string, next notice) {
	ctx, cancel := context.WithTimeout(ctx, n.HeartbeatTimeout)
	defer cancel()
	_, err := n.Peers.Call(ctx, member, peer.KindCommitted, peer.EncodeNumbers(next.index, next.term))
	if err != nil {
		n.Log.Debug("failed to send commit notification", "member", member, "error", err)
	}
}

// Run runs one sender per other member. It also sends the notifications for the entries
// that bypass the proposer: barriers and configurations.
func (n *Notifier) Run(ctx context.Context) {
	running := make(map[string]*sender)
	for {
		configuration, index, changed := n.Members.Committed()
		_, own, leaderChanged := n.Leaders.Current()
		for id, s := range running {
			if _, member := membership.ServerOf(configuration, id); !member {
				s.stop()
				delete(running, id)
			}
		}
		for _, server := range configuration.Servers {
			if id := string(server.ID); running[id] == nil && id != n.Self {
				running[id] = n.startSender(ctx, id)
			}
		}
		all := slices.Collect(maps.Values(running))
		n.senders.Store(&all)
		// While the term lasts, every entry committed from its barrier onward has that term.
		if own.Term > 0 && own.Term == n.Raft.CurrentTerm() {
			n.notifyCommitted(max(own.Barrier, index), own.Term)
		}
		select {
		case <-changed:
		case <-leaderChanged:
		case <-ctx.Done():
			return
		}
	}
}

// Notify tells the other members of a committed entry that this leader has stored. It runs before the entry is
// applied locally, so that all members apply it in parallel.
func (n *Notifier) Notify(entry *raft.Log) {
	if n.Raft.LeadsIn(entry.Term) {
		n.notifyCommitted(entry.Index, entry.Term)
	}
}

// notifyCommitted queues a commit notification for every other member.
func (n *Notifier) notifyCommitted(index, term uint64) {
	senders := n.senders.Load()
	if senders == nil {
		return // this node has just started
	}
	for _, s := range *senders {
		s.offer(notice{leader: n.Self, index: index, term: term})
	}
}
