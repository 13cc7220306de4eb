package cluster

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/internal/ctxutil"
)

// diskCheckInterval is how often free disk space is checked, and lowDiskCheckInterval how often while
// it is low.
const diskCheckInterval, lowDiskCheckInterval = time.Second, 250 * time.Millisecond

// watchDisk checks the disk periodically until ctx is done.
func (n *memberPart) watchDisk(ctx context.Context) {
	for ctx.Err() == nil {
		if err := n.checkDisk(); err != nil {
			n.suspendWrites(ctx, err)
		}
		interval := diskCheckInterval
		if _, low := n.disk.Free(); low {
			interval = lowDiskCheckInterval
		}
		lifecycle.AwaitTick(ctx, interval)
	}
}

// checkDisk examines the disk, and tells the leader if it is full. It returns the reason that this
// node cannot store entries, or nil.
func (n *memberPart) checkDisk() error {
	err := n.disk.Refresh()
	if n.disk.Full() {
		n.tasks.Go(n.diskQuorum.Report)
	}
	return err
}

// suspendWrites blocks proposals for as long as this node cannot store entries. It logs the reason, and each change of it.
func (n *memberPart) suspendWrites(ctx context.Context, reason error) {
	report := func() {
		n.log.Error("member stopped accepting writes", "error", reason,
			"folder", n.cfg.Dir, "free_bytes", n.Status().DiskFree, "limit", n.disk.Floor())
	}
	report()
	release := n.proposer.Hold(ctx, 0)
	defer release()
	for err := n.checkDisk(); err != nil; err = n.checkDisk() {
		if !errors.Is(err, reason) {
			reason = err
			report()
		}
		if !ctxutil.Sleep(ctx, diskCheckInterval) {
			return
		}
	}
	n.log.Info("member resumed accepting writes", "folder", n.cfg.Dir, "free_bytes", n.Status().DiskFree)
}
