package cluster

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
)

// diskCheckInterval is how often free disk space is checked, and lowDiskCheckInterval how often while
// it is low.
const diskCheckInterval, lowDiskCheckInterval = time.Second, 250 * time.Millisecond

// watchDisk checks the disk periodically until ctx is done.
func (n *memberPart) watchDisk(ctx context.Context) {
	for ctx.Err() == nil {
		if n.checkDisk() != nil {
			n.suspendWrites(ctx)
		}
		interval := diskCheckInterval
		if _, low := n.disk.Free(); low {
			interval = lowDiskCheckInterval
		}
		lifecycle.Sleep(ctx, interval)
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

// suspendWrites blocks proposals and tries to transfer leadership for as long as this
// node cannot store entries.
func (n *memberPart) suspendWrites(ctx context.Context) {
	n.log.Error("member stopped accepting writes", "error", n.disk.Err(),
		"folder", n.cfg.Dir, "free_bytes", n.Status().DiskFree, "limit", n.disk.Floor())
	release := n.proposer.Hold(ctx, 0)
	defer release()
	for n.checkDisk() != nil {
		if _, own, _ := n.leaders.Current(); own.Term != 0 {
			_ = n.reconfig.ForceStepDown(ctx, nil) // it fails if no other voter can take over
		}
		if !lifecycle.Sleep(ctx, diskCheckInterval) {
			return
		}
	}
	n.log.Info("member resumed accepting writes", "folder", n.cfg.Dir, "free_bytes", n.Status().DiskFree)
}

// slowDiskTimeouts is for how many election timeouts a quorum may wait for the leader's disk.
const slowDiskTimeouts = 3

// yieldOnSlowDisk transfers leadership whenever only this node's disk delays a commit for too long,
// until ctx is done. Raft would keep this leader, because heartbeats need no disk. If the other
// disks are as slow, an election would only add to the delay.
func (n *memberPart) yieldOnSlowDisk(ctx context.Context) {
	var awaited uint64
	for waited := 0; ctx.Err() == nil; lifecycle.Sleep(ctx, n.cfg.ElectionTimeout) {
		previous := awaited
		var slow []string
		if awaited, slow = n.entryAwaitingDisk(); awaited == 0 || awaited != previous {
			waited = 0
		} else if waited++; waited >= slowDiskTimeouts {
			if err := n.reconfig.ForceStepDown(ctx, slow); err == nil {
				n.log.Warn("transferred leadership because this member's disk is slow", "entry", awaited, "folder", n.cfg.Dir)
			} else if waited == slowDiskTimeouts {
				n.log.Warn("this member's disk is slow, but it failed to transfer leadership", "folder", n.cfg.Dir, "error", err)
			}
		}
	}
}

// entryAwaitingDisk returns the first entry that this leader has not stored yet, if that is all that
// its commit waits for. Otherwise it returns 0. If the voters that have stored it are no quorum by
// themselves, slow lists this node and those that respond but lack the entry.
func (n *memberPart) entryAwaitingDisk() (index uint64, slow []string) {
	last, voters, stored := n.raft.LastIndex(), n.members.Voters(), 0
	next := n.stores.DurableCommitIndex(last) + 1
	for _, id := range voters {
		if responded, index := n.raftTransport.Progress(id); id != n.cfg.ID && index >= next {
			stored++
		} else if id == n.cfg.ID || time.Since(responded) < slowDiskTimeouts*n.cfg.ElectionTimeout/2 {
			slow = append(slow, id)
		}
	}
	if _, own, _ := n.leaders.Current(); own.Term == 0 || next > last || stored < max(len(voters)/2, 1) {
		return 0, nil
	}
	if stored > len(voters)/2 {
		return next, nil
	}
	return next, slow
}
