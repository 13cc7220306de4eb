package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
)

// maxRestartWait limits how long Open waits for a restarted member to catch up. It covers an election, which
// follows if the member was the leader.
const maxRestartWait = 5 * time.Second

// hasEntries reports whether the stores hold more than the entry that bootstrapped the cluster.
func (o *opener) hasEntries() bool {
	last, _ := o.stores.LastStored()
	return max(last, o.stores.SnapshotIndex()) > storage.BootstrapIndex
}

// awaitRestart waits for a restarted member to catch up, so that the calls which cannot fail, such as Tree, have
// its earlier writes. It gives up as soon as too few voters respond, because the caller may be about to open them.
// Without a leader it then applies the entries that the member knew to be committed. Local reads do not serve those.
func (o *opener) awaitRestart(ctx context.Context) error {
	caughtUp := o.tryCatchUpWithQuorum(ctx)
	led := o.leaders.HasLeader() || o.raft.State() == raft.Leader // Raft is applying the entries
	if caughtUp || led || !o.restarted || o.Err() != nil {
		return nil
	}
	_, err := o.replay()
	return err
}

// tryCatchUpWithQuorum reports whether the member has caught up within maxRestartWait.
func (o *opener) tryCatchUpWithQuorum(ctx context.Context) bool {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var noQuorum atomic.Bool
	asking.Go(func() { noQuorum.Store(!o.quorumResponds(ctx)) })
	return o.tryCatchUp(ctx, maxRestartWait, func() bool { return noQuorum.Load() && !o.leaders.HasLeader() })
}

// quorumResponds reports whether a quorum of the voters is running and reachable.
func (o *opener) quorumResponds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, o.scheduling.Stretch(o.leaderlessWait()))
	defer cancel()
	err := o.peers.Quorum(ctx, o.members.Voters(), func(ctx context.Context, id string) error {
		if id == o.cfg.ID {
			return nil
		}
		_, err := o.peers.Call(ctx, id, peer.KindTerm, nil)
		return err
	})
	return err == nil
}
