package cluster

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
)

// diskCheckInterval is how often free disk space is checked.
const diskCheckInterval = time.Second

// watchDisk checks the disk periodically until ctx is done.
func (n *Node) watchDisk(ctx context.Context) {
	for ; ctx.Err() == nil; lifecycle.Sleep(ctx, diskCheckInterval) {
		if n.disk.Refresh() != nil {
			n.suspendWrites(ctx)
		}
	}
}

// suspendWrites blocks proposals and tries to transfer leadership for as long as this
// node cannot store entries.
func (n *Node) suspendWrites(ctx context.Context) {
	n.log.Error("member stopped accepting writes", "error", n.disk.Err(),
		"folder", n.cfg.Dir, "free_bytes", n.Status().DiskFree, "limit", n.cfg.DiskFull)
	release := n.proposer.Hold(ctx, 0)
	defer release()
	for n.disk.Refresh() != nil {
		// The transfer fails if this node is not the leader, or no other voter can take over.
		_ = n.reconfig.TryStepDown(ctx)
		if lifecycle.Sleep(ctx, diskCheckInterval); ctx.Err() != nil {
			return
		}
	}
	n.log.Info("member resumed accepting writes", "folder", n.cfg.Dir, "free_bytes", n.Status().DiskFree)
}
