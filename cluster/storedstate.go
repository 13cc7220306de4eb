package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/opening"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/ctxutil"
)

const (
	// catchUpPoll is how often tryCatchUp checks whether to give up.
	catchUpPoll = 10 * time.Millisecond
	// maxLeaderlessWait limits the wait of Open for a sign of a leader. A working leader reaches a restarted member sooner,
	// even with long timeouts, and package service serves requests after 2 s whether or not Open has returned.
	maxLeaderlessWait = time.Second
)

// catchUpOrReplay implements Config.ServeWithoutQuorum. Unless the member catches up, it applies the entries
// that the member knew to be committed, and lets local reads serve the result.
func (o *opener) catchUpOrReplay(ctx context.Context) error {
	opening.LoadingWhile(ctx, o.leaders.HasLeader)
	// A leader's entries can take longer to arrive, so the limit with a leader is LeaderWait.
	leaderless := o.leaderlessWait()
	caughtUp := o.tryCatchUp(ctx, max(o.cfg.LeaderWait, leaderless), func() bool { return o.leaders.Leaderless() >= leaderless })
	opening.SetLoading(ctx, true)
	if caughtUp || o.Err() != nil { // Node.Err reports a failure, as it does without the option
		return nil
	}
	complete, err := o.replay()
	if complete {
		o.hasStoredState.Store(true)
		o.log.Info("serving the stored state until this member has caught up", "revision", o.Tree().Revision())
	}
	return err
}

// replay applies the log up to the commit mark, and reports whether the state has reached it.
func (o *opener) replay() (complete bool, err error) {
	err = o.survivingGoexit(func() (err error) {
		complete, err = o.applier.Replay()
		return err
	})
	if err != nil {
		return false, fmt.Errorf("replaying the log: %w", err)
	}
	return complete, nil
}

func (o *opener) leaderlessWait() time.Duration { return min(o.cfg.ElectionTimeout, maxLeaderlessWait) }

// tryCatchUp reports whether the member has caught up within limit. It stops early if the disk is full or giveUp returns true.
func (o *opener) tryCatchUp(ctx context.Context, limit time.Duration, giveUp func() bool) bool {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		for ctxutil.Sleep(ctx, catchUpPoll) {
			// A member that has failed stops only when Open returns.
			if o.Err() != nil || o.disk.Err() != nil || giveUp() {
				return
			}
		}
	})
	return o.reads.Await(ctx) == nil
}

// awaitConfirmed waits until Raft has confirmed or replaced the replayed state. Without a quorum, it fails as an
// unsent write does if forWrite is set, and otherwise as Read does.
func (n *Node) awaitConfirmed(ctx context.Context, forWrite bool) error {
	if !forWrite {
		_, err := n.Read(ctx)
		return err
	}
	waiting, cancel := context.WithTimeoutCause(ctx, n.cfg.LeaderWait, fmt.Errorf("%w for %v", ErrNoLeader, n.cfg.LeaderWait))
	defer cancel()
	_, err := n.applied.Await(waiting, func(fsm.State) bool { return !n.applied.Unconfirmed() })
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = n.leaders.ExplainWait(err)
	}
	return &Error{Operation: "transaction", Err: err}
}
