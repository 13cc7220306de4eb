package cluster

import (
	"context"
)

// leaderlessTimeouts is how many election timeouts a watch with RequireLeader
// tolerates without a leader, so that an ordinary election does not end it.
const leaderlessTimeouts = 3

// RequireLeader ends a watch with [ErrNoLeader] once this node has had no leader
// for three times [Config].ElectionTimeout, like etcd's WithRequireLeader. The
// first event waits for a leader, up to the same limit.
//
// Without this option, a watch on a node that is partitioned from the quorum
// yields neither events nor an error until the partition heals.
func RequireLeader() WatchOption { return func(o *watchOptions) { o.requireLeader = true } }

// runWithLeader is like run, but ends as RequireLeader describes.
func (w *watchLoop) runWithLeader(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	monitored := make(chan struct{})
	go func() {
		defer close(monitored)
		cancel(w.node.leaders.AwaitLoss(ctx, leaderlessTimeouts*w.node.cfg.ElectionTimeout))
	}()
	defer func() {
		cancel(nil)
		<-monitored
	}()
	if _, err := w.node.leaders.Await(ctx); err != nil {
		return err
	}
	return w.run(ctx)
}
