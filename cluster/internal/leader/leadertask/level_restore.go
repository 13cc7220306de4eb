package leadertask

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/membership/releases"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
)

// A restore needs a feature level, and after a disaster some members may stay away for long. A new
// cluster is not in a rolling upgrade, so for a restore its leader raises the level with a quorum.
// An absent member that turns out to be too old stops with fsm.LevelError, and has no data to lose.

const (
	// fullRestoreLevel is the lowest level at which a restore keeps all its guarantees. A quorum goes
	// no higher unless the backup requires it, so that as many releases as possible can still join.
	fullRestoreLevel = fsm.DeclareLevel
	// startGrace is how many election timeouts a restore waits for members that are still starting.
	startGrace = 3
)

// AwaitRestore is like Await, for a restore. In a new cluster it needs only a quorum of the members.
func (r *Raiser) AwaitRestore(ctx context.Context, level fsm.Level) error {
	if !r.isNew() {
		return r.Await(ctx, level)
	}
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	r.Tasks.Go(func(running context.Context) {
		ctx, cancel := lifecycle.Merge(asking, running)
		defer cancel()
		request := peer.EncodeNumbers(uint64(max(level, fullRestoreLevel)))
		for wait := min(startGrace*r.ElectionTimeout, r.LeaderWait/2); lifecycle.Sleep(ctx, wait); wait = levelPollInterval / 2 {
			if leader, _, _ := r.Leaders.Current(); leader != "" {
				calling, cancel := context.WithTimeout(ctx, r.ElectionTimeout)
				_, _ = r.Peers.Call(calling, leader, peer.KindLevel, request) // Await reports a failure
				cancel()
			}
		}
	})
	return r.Await(ctx, level)
}

// isNew reports whether the cluster has neither a feature level nor a write.
func (r *Raiser) isNew() bool {
	state := r.Applied.State()
	return state.Level == 0 && state.Tree.Revision() == 0
}

// includeQuorum reports whether a quorum of the voters is among the members.
func (r *Raiser) includeQuorum(members []releases.Response) bool {
	voters, present := r.Members.Voters(), 0
	for _, member := range members {
		if slices.Contains(voters, member.ID) {
			present++
		}
	}
	return present > len(voters)/2
}
