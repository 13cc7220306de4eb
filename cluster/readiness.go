package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/readindex"
)

// errLagging is the part of a member's Status.NotReady that says that the member still relays requests.
var errLagging = errors.New("this member is lagging")

// unready returns why a running member with this status should get no traffic, or nil.
func (n *memberPart) unready(s Status) error {
	staleness, readsLag := n.reads.Freshness.Age()
	_, commitsLag := n.commits.Age()
	switch disk, mismatch, flush := n.disk.Err(), n.starter.Mismatch(), n.stores.WriteDelay(); {
	case errors.Is(disk, datadir.ErrDiskFull):
		return fmt.Errorf("%w: %w (%d bytes free, %d required)", ErrNotReady, disk, s.DiskFree, n.disk.Floor())
	case disk != nil:
		return fmt.Errorf("%w: %w", ErrNotReady, disk)
	case mismatch != nil:
		return fmt.Errorf("%w: %w", ErrNoLeader, mismatch)
	case s.Leader == "":
		if empty := n.starter.EmptyVoters(); empty != nil {
			return fmt.Errorf("%w: %w", ErrNoLeader, empty)
		}
		reachable, voters := n.leaders.ReachableVoters()
		return fmt.Errorf("%w for %v: %d of %d voters are reachable, including this node; a quorum is %d",
			ErrNoLeader, n.leaders.Leaderless().Round(100*time.Millisecond), reachable, voters, voters/2+1)
	case n.applied.Withheld():
		return n.firstRestore.err()
	case n.applied.IsBehind():
		return fmt.Errorf("%w: catching up with leader %s: commit index is %d, applied index is %d",
			ErrNotReady, s.Leader, s.CommitIndex, s.AppliedIndex)
	case flush > n.commits.Limit:
		return fmt.Errorf("%w: %w: a write to its disk takes %v", ErrNotReady, errLagging, flush.Round(time.Second))
	case readsLag:
		return fmt.Errorf("%w: %w: linearizable reads are too slow, and its state is up to %v old", ErrNotReady, errLagging, staleness.Round(time.Second))
	case commitsLag:
		return fmt.Errorf("%w: %w: a quorum does not store new entries in time", ErrNotReady, errLagging)
	}
	return nil
}

// probeCommits records in n.commits whether the entries in this member's log get committed, until ctx
// is done. Reads do not show that: they need a quorum's terms, but not its disks.
func (n *memberPart) probeCommits(ctx context.Context) {
	for began, last := time.Now(), uint64(0); ctx.Err() == nil; lifecycle.Sleep(ctx, readindex.ProbeInterval) {
		if _, lagging := n.reads.Freshness.Age(); lagging || !n.leaders.HasLeader() {
			began, last = time.Now(), 0 // the member is not ready anyway, and its commit index is outdated
		}
		if n.raft.CommitIndex() >= min(last, n.raft.LastIndex()) {
			n.commits.Record(began)
			began, last = time.Now(), n.raft.LastIndex()
		}
	}
}
