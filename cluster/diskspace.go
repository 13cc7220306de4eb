package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
)

// A failed disk write is fatal, because the state on disk is then unknown. Two
// free-space thresholds prevent it. Below Config.DiskLow the node logs a warning.
// Below Config.DiskFull it transfers leadership and rejects writes, entries and
// snapshots until space is freed. It still votes and serves local reads.
//
// The node does the same if its log is deleted, because writes to the open file
// would succeed but be lost at the next start. It does not stop, because its memory
// may hold the last copy of the state.

// diskCheckInterval is how often free disk space is checked.
const diskCheckInterval = time.Second

var (
	errDiskFull   = errors.New("this member's disk is full; it stores nothing until space is freed")
	errLogRemoved = errors.New("this member's Raft log was deleted from its data directory, so it cannot store entries; take a backup before stopping it")
)

// diskState tracks the free space in the data directory.
type diskState struct {
	// free is in bytes, or 0 if unknown.
	free      atomic.Uint64
	low, full atomic.Bool
	// log is the path of the Raft log, or empty if the log is not in the data directory.
	log  string
	gone atomic.Bool
}

// storeError returns the reason that this member cannot store entries, or nil.
func (r *diskState) storeError() error {
	switch {
	case r.gone.Load():
		return errLogRemoved
	case r.full.Load():
		return errDiskFull
	}
	return nil
}

// watchDisk checks the disk periodically until ctx is done.
func (n *Node) watchDisk(ctx context.Context) {
	for ; ctx.Err() == nil; lifecycle.Sleep(ctx, diskCheckInterval) {
		if n.cannotStore() {
			n.suspendWrites(ctx)
		}
	}
}

// suspendWrites blocks proposals and tries to transfer leadership for as long as this
// node cannot store entries.
func (n *Node) suspendWrites(ctx context.Context) {
	n.log.Error("member stopped accepting writes", "error", n.disk.storeError(), "folder", n.cfg.Dir, "free_bytes", n.disk.free.Load(), "limit", n.cfg.DiskFull)
	release := n.proposer.hold(ctx, 0)
	defer release()
	for n.cannotStore() {
		// The transfer fails if this node is not the leader, or no other voter can take over.
		_, _ = n.changeAsLeader(ctx, memberChange{Action: actTransfer})
		if lifecycle.Sleep(ctx, diskCheckInterval); ctx.Err() != nil {
			return
		}
	}
	n.log.Info("member resumed accepting writes", "folder", n.cfg.Dir, "free_bytes", n.disk.free.Load())
}

// cannotStore refreshes the disk state, and reports whether this member cannot store entries.
func (n *Node) cannotStore() bool {
	if n.disk.log != "" {
		_, err := os.Stat(n.disk.log)
		n.disk.gone.Store(errors.Is(err, fs.ErrNotExist))
	}
	n.updateFreeSpace()
	return n.disk.storeError() != nil
}

// checkSnapshotSpace returns an error if a growing snapshot would use the space
// reserved for the log.
func (n *Node) checkSnapshotSpace() error {
	if free, ok := n.cfg.freeBytes(n.cfg.Dir); ok && free < n.cfg.DiskFull+2*snapshotStride {
		return fmt.Errorf("not enough disk space for the snapshot: %d bytes are free, and %d are reserved for the log", free, n.cfg.DiskFull)
	}
	return nil
}

// updateFreeSpace records the free space, and logs when it crosses Config.DiskLow.
func (n *Node) updateFreeSpace() {
	free, ok := n.cfg.freeBytes(n.cfg.Dir)
	if !ok {
		return
	}
	low, full := free < n.cfg.DiskLow, free < n.cfg.DiskFull
	n.disk.free.Store(free)
	n.disk.full.Store(full)
	switch was := n.disk.low.Swap(low); {
	case low && !was:
		n.log.Warn("disk space is low; this member will reject writes when the disk is full", "folder", n.cfg.Dir, "free_bytes", free, "limit", n.cfg.DiskLow)
	case was && !low:
		n.log.Info("disk space has recovered", "folder", n.cfg.Dir, "free_bytes", free)
	}
}
