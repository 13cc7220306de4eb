package leadertask

import (
	"context"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/ctxutil"
)

// startGrace is how many election timeouts a restore gives an older leader's members to start.
const startGrace = 3

// AwaitRestore is like Await, for a restore. A leader of release be5a3c65 raises a new cluster's level
// with a quorum only on request, so AwaitRestore sends one. Other releases ignore the request's content.
func (r *Raiser) AwaitRestore(ctx context.Context, level fsm.Level) error {
	if !r.isNew() {
		return r.Await(ctx, level)
	}
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	r.Tasks.Go(func(running context.Context) {
		ctx, cancel := ctxutil.Merge(asking, running)
		defer cancel()
		request := peer.EncodeNumbers(uint64(r.Known))
		for wait := min(startGrace*r.ElectionTimeout, r.LeaderWait/2); ctxutil.Sleep(ctx, wait); wait = levelPollInterval / 2 {
			if leader, _, _ := r.Leaders.Current(); leader != "" {
				calling, cancel := context.WithTimeout(ctx, r.ElectionTimeout)
				_, _ = r.Peers.Call(calling, leader, peer.KindLevel, request) // Await reports a failure
				cancel()
			}
		}
	})
	return r.Await(ctx, level)
}
