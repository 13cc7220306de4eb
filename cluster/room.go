package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// A write that fails stops a member, since what it has left is not known. So there are two
// watermarks before that. Below Config.DiskLow the member warns. Below Config.DiskFull it
// stands aside until there is room again: it hands over leadership, stores neither entries
// nor snapshots, and refuses writes. It still votes, and serves what it has.

// roomCheck is how often the free room of the data folder's disk is looked at.
const roomCheck = time.Second

var errDiskFull = errors.New("this member's disk is full, and it stores nothing until there is room")

// room knows how much is free where the data folder is.
type room struct {
	// free is in bytes, 0 if that cannot be told.
	free      atomic.Uint64
	low, full atomic.Bool
}

// watchRoom looks at the disk until ctx ends.
func (n *Node) watchRoom(ctx context.Context) {
	for ; ctx.Err() == nil; sleep(ctx, roomCheck) {
		if n.lookAtRoom() {
			n.standAside(ctx)
		}
	}
}

// standAside keeps this node from writing as a leader for as long as its disk is full.
func (n *Node) standAside(ctx context.Context) {
	n.log.Error("disk is full: this member stores nothing until there is room", "folder", n.cfg.Dir, "free_bytes", n.room.free.Load(), "limit", n.cfg.DiskFull)
	release := n.proposer.hold(ctx, 0)
	defer release()
	for n.lookAtRoom() {
		// It fails where this node does not lead, and while no other can.
		_, _ = n.lead(ctx, change{Action: actTransfer})
		if sleep(ctx, roomCheck); ctx.Err() != nil {
			return
		}
	}
	n.log.Info("disk is not full any more: this member goes on", "folder", n.cfg.Dir, "free_bytes", n.room.free.Load())
}

// lookAtRoom notes what is free, and logs when that becomes scarce, and when there is
// enough again.
func (n *Node) lookAtRoom() (full bool) {
	free, ok := n.cfg.freeBytes(n.cfg.Dir)
	if !ok {
		return n.room.full.Load()
	}
	low, full := free < n.cfg.DiskLow, free < n.cfg.DiskFull
	n.room.free.Store(free)
	n.room.full.Store(full)
	switch was := n.room.low.Swap(low); {
	case low && !was:
		n.log.Warn("disk is low: with a full one this member stores nothing", "folder", n.cfg.Dir, "free_bytes", free, "limit", n.cfg.DiskLow)
	case was && !low:
		n.log.Info("disk has room again", "folder", n.cfg.Dir, "free_bytes", free)
	}
	return full
}
