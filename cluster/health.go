package cluster

import (
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster/internal/datadir"
)

// unready returns why a node with this status should get no traffic, or nil.
func (n *Node) unready(s Status) error {
	switch disk, mismatch := n.disk.Err(), n.members.bootstrapProbe.Load().mismatch(); {
	case s.Role == RoleStopped && s.Err != nil:
		return fmt.Errorf("%w: it stopped after a failure: %v", ErrClosed, s.Err)
	case s.Role == RoleStopped:
		return ErrClosed
	case errors.Is(disk, datadir.ErrDiskFull):
		return fmt.Errorf("%w: %w (%d bytes free, %d required)", ErrNotReady, disk, s.DiskFree, n.cfg.DiskFull)
	case disk != nil:
		return fmt.Errorf("%w: %w", ErrNotReady, disk)
	case mismatch != nil:
		return fmt.Errorf("%w: %w", ErrNoLeader, mismatch)
	case s.Leader == "":
		answering, voters := n.reachableVoters()
		return fmt.Errorf("%w for %v: %d of %d voters are reachable, including this node; a quorum is %d",
			ErrNoLeader, n.leadership.leaderless().Round(100*time.Millisecond), answering, voters, voters/2+1)
	case n.applied.IsBehind():
		return fmt.Errorf("%w: catching up with leader %s: commit index is %d, applied index is %d",
			ErrNotReady, s.Leader, s.CommitIndex, s.AppliedIndex)
	}
	return nil
}

// reachableVoters returns the number of reachable voters, including this node, and of all voters. A voter
// is reachable if it has responded recently and since the leader was lost; each election sends it
// an RPC.
func (n *Node) reachableVoters() (answering, voters int) {
	recent := min(n.leadership.leaderless(), 10*n.cfg.ElectionTimeout)
	for _, member := range n.Members() {
		if !member.Voter {
			continue
		}
		voters++
		answered, _ := n.raftTransport.peers.of(member.ID)
		if member.Self || time.Since(answered) < recent {
			answering++
		}
	}
	return answering, voters
}
