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

// slowDiskTimeouts is for how many election timeouts a commit may wait for slow disks.
const slowDiskTimeouts = 3

// yieldOnSlowDisk transfers leadership whenever slow disks delay a commit for too long and another
// voter reaches a quorum without them, until ctx is done. The slow disk is this leader's own, or that of
// a follower that it needs because it cannot reach the others. Raft would keep this leader, because
// heartbeats need no disk. If all disks are as slow, an election would only add to the delay.
func (n *memberPart) yieldOnSlowDisk(ctx context.Context) {
	var awaited, last uint64
	for waited := 0; ctx.Err() == nil; lifecycle.Sleep(ctx, n.cfg.ElectionTimeout) {
		if next := n.firstUncommitted(); next == 0 || next != awaited {
			awaited, last, waited = next, n.raft.LastIndex(), 0
			continue
		}
		slow, stored := n.slowVoters(last)
		if len(slow) == 0 || stored == 0 {
			waited = 0
		} else if waited++; waited >= slowDiskTimeouts {
			avoid := slow
			if stored > len(n.members.Voters())/2 {
				avoid = nil // the followers that have the entry are a quorum by themselves
			}
			if err := n.reconfig.ForceStepDown(ctx, avoid); err == nil {
				n.log.Warn("transferred leadership because slow disks delay commits", "members", slow, "entry", awaited)
			} else if waited == slowDiskTimeouts {
				n.log.Warn("slow disks delay commits, and no other voter could take over", "members", slow, "error", err)
			}
		}
	}
}

// firstUncommitted returns the first entry that waits for this leader's disk or for a quorum. It
// returns 0 if there is none, or this node is not the leader.
func (n *memberPart) firstUncommitted() uint64 {
	next := n.stores.DurableCommitIndex(n.raft.CommitIndex()) + 1
	if _, own, _ := n.leaders.Current(); own.Term == 0 || next > n.raft.LastIndex() {
		return 0
	}
	return next
}

// slowVoters returns the voters that respond but have not stored an entry, which may include this
// leader, and the number of other voters that have stored it.
func (n *memberPart) slowVoters(entry uint64) (slow []string, stored int) {
	for _, id := range n.members.Voters() {
		switch responded, index := n.raftTransport.Progress(id); {
		case id == n.cfg.ID:
			if n.stores.DurableCommitIndex(entry) < entry {
				slow = append(slow, id)
			}
		case index >= entry:
			stored++
		case time.Since(responded) < slowDiskTimeouts*n.cfg.ElectionTimeout/2:
			slow = append(slow, id)
		}
	}
	return slow, stored
}
