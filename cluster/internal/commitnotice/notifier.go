package commitnotice

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/component"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/raftstate"
)

// Notifier is the leader's side: it sends commit notifications to all other members.
type Notifier struct {
	component.Env
	Raft *raftstate.Ref
	// Pipeline sends a notification without an RPC, if it can; see raftnet.Transport.NotifyCommit.
	Pipeline func(ctx context.Context, member string, index, term uint64) bool
	senders  atomic.Pointer[[]*sender]
}

// sender notifies one follower of the newest commit.
// One message is in flight at a time, and later commits go with the next.
type sender struct {
	*noticeMailbox
	send func(context.Context, notice)
	// stop makes run return.
	stop context.CancelFunc
}

func (s *sender) run(ctx context.Context) {
	s.consume(ctx, func(ctx context.Context) { s.send(ctx, s.newest()) })
}

// newSender returns a sender for one member. A lost notification is harmless,
// because Raft's next AppendEntries carries the commit index.
func (n *Notifier) newSender(member string) *sender {
	return &sender{noticeMailbox: newNoticeMailbox(), send: func(ctx context.Context, next notice) {
		if n.Pipeline(ctx, member, next.index, next.term) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, n.HeartbeatTimeout)
		defer cancel()
		if _, err := n.Peers.Call(ctx, member, peer.KindCommitted, peer.EncodeNumbers(next.index, next.term)); err != nil {
			n.Log.Debug("failed to send commit notification", "member", member, "error", err)
		}
	}}
}

// Run runs one sender per other member. It also announces the entries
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
				s := n.newSender(id)
				sending, stop := context.WithCancel(ctx)
				s.stop, running[id] = stop, s
				n.Tasks.Go(func(context.Context) { s.run(sending) })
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

// Notify announces a committed entry that this leader has stored. It runs before the entry is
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
