package commitnotice

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// An announcement is a notification that the leader sends as soon as an entry is on its own disk, to each voter
// that forms a quorum with it. A follower acts on a notification only if it has stored the entry and is still in the
// entry's term, and that commits the entry. The follower thus applies it one round trip earlier, and before the
// leader knows of the commit. docs/internals/architecture.md has the argument for safety.

// announcement is the last entry that this leader has announced.
type announcement struct {
	index, term uint64
	// told lists the receivers. They change only after a later entry, the new configuration, is committed.
	told []string
}

// announcesAmong reports whether a leader with these voters announces entries.
func (n *Notifier) announcesAmong(voters []string, leader string) bool {
	return n.Applied.Level() >= protocol.AnnounceEntriesLevel && len(voters) <= 3 && slices.Contains(voters, leader)
}

// HearsFrom reports whether this node can expect announcements from leader. It is only a hint.
func (n *Notifier) HearsFrom(leader string) bool {
	if leader == n.Self {
		return false
	}
	voters := n.Members.Voters()
	return n.announcesAmong(voters, leader) && slices.Contains(voters, n.Self)
}

// Announce announces an entry that this node has appended as the leader and has on its disk, if that is safe.
// It does not block. Calls must be in the order of the log, and must not overlap.
func (n *Notifier) Announce(entry *raft.Log) {
	senders := n.senders.Load()
	if senders == nil {
		return // this node has just started
	}
	// A pipeline applies a notification to all earlier entries. Until the barrier is committed, those include
	// entries of earlier terms, which a quorum does not commit (figure 8 of the Raft paper).
	_, own, _ := n.Leaders.Current()
	if own.Term != entry.Term {
		return
	}
	committed, _, _ := n.Members.Committed()
	latest := n.Members.Latest()
	if !slices.Equal(latest.Servers, committed.Servers) {
		return
	}
	voters := storage.Voters(latest)
	if !n.announcesAmong(voters, n.Self) {
		return
	}
	told := slices.DeleteFunc(voters, func(id string) bool { return id == n.Self })
	if len(told) == 0 {
		return
	}
	// Reads must know of the announcement before any follower does.
	n.announced.Store(&announcement{index: entry.Index, term: entry.Term, told: told})
	for _, s := range *senders {
		if slices.Contains(told, s.member) {
			s.offer(notice{leader: n.Self, index: entry.Index, term: entry.Term, announced: true})
		}
	}
}

// Announced returns the last entry that this node has announced in term, or 0, and the only members that
// may have applied entries beyond this node's commit index. The caller must not modify told.
func (n *Notifier) Announced(term uint64) (index uint64, told []string) {
	last := n.announced.Load()
	if last == nil || last.term != term {
		return 0, nil
	}
	return last.index, last.told
}

// AwaitAnnounced waits until this leader has applied what it has announced so far, and so every write that has
// returned on a follower. It fails if the leadership ends or ctx is done.
func (n *Notifier) AwaitAnnounced(ctx context.Context) error {
	_, own, _ := n.Leaders.Current()
	index, _ := n.Announced(own.Term)
	if n.Applied.State().Index >= index {
		return nil
	}
	ctx, stop := n.Leaders.WhileLeader(ctx, n.Self)
	defer stop()
	_, err := n.Applied.Await(ctx, func(s fsm.State) bool { return s.Index >= index })
	return err
}
