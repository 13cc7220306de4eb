package cluster

import (
	"fmt"
	"time"
)

// unready returns why a node with this status should get no traffic, or nil.
func (n *Node) unready(s Status) error {
	switch {
	case s.Role == RoleStopped && s.Err != nil:
		return fmt.Errorf("%w: it has stopped by itself: %v", ErrClosed, s.Err)
	case s.Role == RoleStopped:
		return ErrClosed
	case n.room.gone.Load():
		return fmt.Errorf("%w: %w", ErrNotReady, errLogRemoved)
	case n.room.full.Load():
		return fmt.Errorf("%w: %w: %d bytes are free, and %d needed", ErrNotReady, errDiskFull, s.DiskFree, n.cfg.DiskFull)
	case s.Leader == "":
		answering, voters := n.answering()
		return fmt.Errorf("%w for %v: %d of %d voters answer, this one included, and %d are needed",
			ErrNoLeader, n.leadership.leaderless().Round(100*time.Millisecond), answering, voters, voters/2+1)
	case !n.caughtUp.Load():
		return fmt.Errorf("%w: it has yet to catch up with leader %s: entry %d is committed, as far as it knows, and %d is applied",
			ErrNotReady, s.Leader, s.CommitIndex, s.AppliedIndex)
	}
	return nil
}

// answering returns how many of the voters have answered this node since it knows no
// leader, and not only long ago: it asks them with each election. The node itself
// counts.
func (n *Node) answering() (answering, voters int) {
	recent := min(n.leadership.leaderless(), 10*n.cfg.ElectionTimeout)
	for _, member := range n.Members() {
		if !member.Voter {
			continue
		}
		voters++
		answered, _ := n.raftTransport.contacts.of(member.ID)
		if member.Self || time.Since(answered) < recent {
			answering++
		}
	}
	return answering, voters
}
