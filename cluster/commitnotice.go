package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
)

// A hashicorp/raft follower learns of a commit only with the next entry, or after
// CommitTimeout. That would delay a single write's visibility on followers, and the
// return of a forwarded write.
//
// So the leader sends a commit notification for a committed entry that nothing
// follows. The follower turns it into an empty AppendEntries whose previous entry
// is the committed one. This is safe because the leader of that term could have
// sent the same request: it has the entry, from its own term, and has committed it.
// Raft checks the term and the previous entry as usual. The request must never
// reach the leader itself, which would step down on a message of its own term.

// commitNotice is a commit notification: leader proposed and committed the entry at index in term.
type commitNotice struct {
	leader      string
	index, term uint64
}

// noticeMailbox is a mailbox with one consumer that retains only the newest notification.
type noticeMailbox struct {
	// wake wakes the consumer. It has capacity 1.
	wake chan struct{}

	mu struct {
		sync.Mutex
		newest commitNotice
	}
}

func newNoticeMailbox() *noticeMailbox { return &noticeMailbox{wake: make(chan struct{}, 1)} }

// offer stores a notification if it is the newest. It does not block.
func (c *noticeMailbox) offer(news commitNotice) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if news.index <= c.mu.newest.index {
		return
	}
	c.mu.newest = news
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *noticeMailbox) newest() commitNotice {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.newest
}

// noticeReceiver is the follower's side: it passes the newest notification to Raft as soon
// as the log has the entry.
type noticeReceiver struct {
	*noticeMailbox
	logs   *storage.Stores
	inject func(commitNotice)
}

func newNoticeReceiver(logs *storage.Stores, inject func(commitNotice)) *noticeReceiver {
	return &noticeReceiver{noticeMailbox: newNoticeMailbox(), logs: logs, inject: inject}
}

// run passes notifications to Raft until ctx is done.
func (c *noticeReceiver) run(ctx context.Context) {
	for {
		select {
		case <-c.wake:
			c.deliver(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// deliver waits until the log has the entry of the newest notification, and then injects the
// notification. One that arrives meanwhile supersedes it.
func (c *noticeReceiver) deliver(ctx context.Context) {
	for {
		newest := c.newest()
		last, stored := c.logs.LastStored()
		if last >= newest.index {
			c.inject(newest)
			return
		}
		select {
		case <-stored:
		case <-c.wake:
		case <-ctx.Done():
			return
		}
	}
}

// request returns the empty AppendEntries request that is equivalent to the notification.
func (c commitNotice) request() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(c.leader),
			Addr:            []byte(c.leader),
		},
		Term:              c.term,
		PrevLogEntry:      c.index,
		PrevLogTerm:       c.term,
		LeaderCommitIndex: c.index,
	}
}

// commitNotifier is the leader's side: it notifies one follower of the newest commit.
// One message is in flight at a time, and later commits go with the next.
type commitNotifier struct {
	*noticeMailbox
	send func(context.Context, commitNotice)
	// stop makes run return.
	stop context.CancelFunc
}

func (a *commitNotifier) run(ctx context.Context) {
	for {
		select {
		case <-a.wake:
			a.send(ctx, a.newest())
		case <-ctx.Done():
			return
		}
	}
}

// newCommitNotifier returns an announcer for one member. A lost notification is harmless,
// because Raft's next AppendEntries carries the commit index.
func (n *Node) newCommitNotifier(member string) *commitNotifier {
	return &commitNotifier{noticeMailbox: newNoticeMailbox(), send: func(ctx context.Context, news commitNotice) {
		ctx, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
		defer cancel()
		if _, err := n.transport.Call(ctx, member, kindCommitted, encodeNumbers(news.index, news.term)); err != nil {
			n.log.Debug("failed to send commit notification", "member", member, "error", err)
		}
	}}
}

// commitNotifierLoop runs one announcer per other member. It also announces the entries
// that bypass the proposer: barriers and configurations.
func (n *Node) commitNotifierLoop(ctx context.Context) {
	running := make(map[string]*commitNotifier)
	for {
		configuration, index, changed := n.members.committed()
		_, own, leaderChanged := n.leadership.current()
		for id, notifier := range running {
			if _, member := serverOf(configuration, id); !member {
				notifier.stop()
				delete(running, id)
			}
		}
		for _, server := range configuration.Servers {
			if id := string(server.ID); running[id] == nil && id != n.cfg.ID {
				notifier := n.newCommitNotifier(id)
				announcing, stop := context.WithCancel(ctx)
				notifier.stop, running[id] = stop, notifier
				n.tasks.Go(func(context.Context) { notifier.run(announcing) })
			}
		}
		all := slices.Collect(maps.Values(running))
		n.commitNotifiers.Store(&all)
		// While the term lasts, every entry committed from its barrier onward has that term.
		if own.term > 0 && own.term == n.raft.CurrentTerm() {
			n.notifyCommitted(max(own.barrier, index), own.term)
		}
		select {
		case <-changed:
		case <-leaderChanged:
		case <-ctx.Done():
			return
		}
	}
}

// notifyIfLast announces a committed entry that this leader has stored, if no entry
// follows it. It runs before the entry is applied locally, so that all members
// apply it in parallel.
func (n *Node) notifyIfLast(entry *raft.Log) {
	if n.raftState.LeadsIn(entry.Term) && n.raftState.LastIndex() == entry.Index {
		n.notifyCommitted(entry.Index, entry.Term)
	}
}

// notifyCommitted queues a commit notification for every other member.
func (n *Node) notifyCommitted(index, term uint64) {
	notifiers := n.commitNotifiers.Load()
	if notifiers == nil {
		return // this node has just started
	}
	for _, notifier := range *notifiers {
		notifier.offer(commitNotice{leader: n.cfg.ID, index: index, term: term})
	}
}

// serveCommitted handles a commit notification from the leader.
func (n *Node) serveCommitted(_ context.Context, from string, body []byte) ([]byte, error) {
	news := commitNotice{leader: from}
	if err := decodeNumbers(body, &news.index, &news.term); err != nil {
		return nil, err
	}
	n.notices.offer(news)
	return nil, nil
}
