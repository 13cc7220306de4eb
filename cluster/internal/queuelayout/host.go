package queuelayout

import (
	"example.com/gstate/fsm"
)

// Host is what a node provides to its queues and locks. Op is cluster.Op.
type Host[Op any] struct {
	Meter
	Indexes Indexes
	Workers Directory
	// ID is that of the node.
	ID string
	// HasLeader reports whether the node knows a leader.
	HasLeader func() bool
	// Stores returns the unpacked memory of the values that operations store, without Times.
	Stores func([]Op) int64
	// PutsTask reports whether operations put a task into a queue, other than into a child of Delayed.
	PutsTask func([]Op) bool
}

// Observe follows the changes that lead from one published state to the next.
func (h *Host[Op]) Observe(before, after *fsm.State) {
	h.Meter.Observe(before, after)
	h.Indexes.refresh(after.Tree, skips(before, after))
}

// skips reports whether the changes of after do not lead to it, as for a snapshot or a restore.
func skips(before, after *fsm.State) bool {
	return before.Tree.Revision()+uint64(len(after.Changes)) != after.Tree.Revision()
}
