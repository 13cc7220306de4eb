package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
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

// notice is a commit notification: leader proposed and committed the entry at index in term.
type notice struct {
	leader      string
	index, term uint64
}

// newestNotice is a mailbox with one consumer that retains only the newest notification.
type newestNotice struct {
	// news wakes the consumer. It has capacity 1.
	news chan struct{}

	mu struct {
		sync.Mutex
		newest notice
	}
}

func newNewestNotice() *newestNotice { return &newestNotice{news: make(chan struct{}, 1)} }

// learn stores a notification if it is the newest. It does not block.
func (c *newestNotice) learn(news notice) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if news.index <= c.mu.newest.index {
		return
	}
	c.mu.newest = news
	select {
	case c.news <- struct{}{}:
	default:
	}
}

func (c *newestNotice) newest() notice {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.newest
}

// notices is the follower's side: it passes the newest notification to Raft as soon
// as the log has the entry.
type notices struct {
	*newestNotice
	logs   *logStore
	inject func(notice)
}

func newNotices(logs *logStore, inject func(notice)) *notices {
	return &notices{newestNotice: newNewestNotice(), logs: logs, inject: inject}
}

// run passes notifications to Raft until ctx is done.
func (c *notices) run(ctx context.Context) {
	for {
		select {
		case <-c.news:
			c.deliver(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// deliver waits until the log has the entry of the newest notification, and then injects the
// notification. One that arrives meanwhile supersedes it.
func (c *notices) deliver(ctx context.Context) {
	for {
		newest := c.newest()
		last, stored := c.logs.last()
		if last >= newest.index {
			c.inject(newest)
			return
		}
		select {
		case <-stored:
		case <-c.news:
		case <-ctx.Done():
			return
		}
	}
}

// request returns the empty AppendEntries request that is equivalent to the notification.
func (c notice) request() *raft.AppendEntriesRequest {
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

// announcer is the leader's side: it notifies one follower of the newest commit.
// One message is in flight at a time, and later commits go with the next.
type announcer struct {
	*newestNotice
	send func(context.Context, notice)
	// stop makes run return.
	stop context.CancelFunc
}

func (a *announcer) run(ctx context.Context) {
	for {
		select {
		case <-a.news:
			a.send(ctx, a.newest())
		case <-ctx.Done():
			return
		}
	}
}

// announceTo returns an announcer for one member. A lost notification is harmless,
// because Raft's next AppendEntries carries the commit index.
func (n *Node) announceTo(member string) *announcer {
	return &announcer{newestNotice: newNewestNotice(), send: func(ctx context.Context, news notice) {
		ctx, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
		defer cancel()
		if _, err := n.transport.Call(ctx, member, kindCommitted, encodeNumbers(news.index, news.term)); err != nil {
			n.log.Debug("failed to send commit notification", "member", member, "error", err)
		}
	}}
}

// keepAnnouncers runs one announcer per other member. It also announces the entries
// that bypass the proposer: barriers and configurations.
func (n *Node) keepAnnouncers(ctx context.Context) {
	running := make(map[string]*announcer)
	for {
		configuration, index, changed := n.members.committed()
		_, own, leaderChanged := n.leadership.current()
		for id, announcer := range running {
			if _, member := serverOf(configuration, id); !member {
				announcer.stop()
				delete(running, id)
			}
		}
		for _, server := range configuration.Servers {
			if id := string(server.ID); running[id] == nil && id != n.cfg.ID {
				announcer := n.announceTo(id)
				announcing, stop := context.WithCancel(ctx)
				announcer.stop, running[id] = stop, announcer
				n.start(func(context.Context) { announcer.run(announcing) })
			}
		}
		all := slices.Collect(maps.Values(running))
		n.announcers.Store(&all)
		// While the term lasts, every entry committed from its barrier onward has that term.
		if own.term > 0 && own.term == n.raft.CurrentTerm() {
			n.announceCommitted(max(own.barrier, index), own.term)
		}
		select {
		case <-changed:
		case <-leaderChanged:
		case <-ctx.Done():
			return
		}
	}
}

// announceLast announces a committed entry that this leader has stored, if no entry
// follows it. It runs before the entry is applied locally, so that all members
// apply it in parallel.
func (n *Node) announceLast(entry *raft.Log) {
	if n.raftTransport.leads(entry.Term) && n.raftTransport.engine.Load().LastIndex() == entry.Index {
		n.announceCommitted(entry.Index, entry.Term)
	}
}

// announceCommitted queues a commit notification for every other member.
func (n *Node) announceCommitted(index, term uint64) {
	announcers := n.announcers.Load()
	if announcers == nil {
		return // this node has just started
	}
	for _, announcer := range *announcers {
		announcer.learn(notice{leader: n.cfg.ID, index: index, term: term})
	}
}

// serveCommitted handles a commit notification from the leader.
func (n *Node) serveCommitted(_ context.Context, from string, body []byte) ([]byte, error) {
	news := notice{leader: from}
	if err := decodeNumbers(body, &news.index, &news.term); err != nil {
		return nil, err
	}
	n.notices.learn(news)
	return nil, nil
}
