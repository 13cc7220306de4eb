package cluster

import (
	"slices"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// hostQueues offers the queues and locks of package recipe what they need from the node.
func (n *Node) hostQueues() {
	host := &n.queues
	host.ID, host.Stores, host.PutsTask = n.cfg.ID, storedMemory, putsTask
	host.HasLeader = func() bool { return n.leaders.HasLeader() }
}

// storedMemory implements queuelayout.Host.Stores.
func storedMemory(ops []Op) (memory int64) {
	for _, op := range ops {
		o := op.operation
		isTimes := o.Value.Kind() == tree.Bytes && len(o.Path) > 0 && o.Path[len(o.Path)-1] == queuelayout.Times
		if o.Kind.CarriesValue() && o.Kind != protocol.OpDeclare && !isTimes {
			memory += tree.Internals.UnpackedMemoryAt(o.Value, "")
		}
	}
	return memory
}

// putsTask implements queuelayout.Host.PutsTask.
func putsTask(ops []Op) bool {
	for _, declare := range ops {
		d := declare.declaration
		if d == nil || d.Kind != queuelayout.Kind {
			continue
		}
		tasks, sequences := d.Path.Child(queuelayout.Tasks), d.Path.Child(queuelayout.SequenceTasks)
		if slices.ContainsFunc(ops, func(op Op) bool {
			return op.operation.Kind == protocol.OpCreate && (op.operation.Path.Equal(tasks) || op.operation.Path.HasPrefix(sequences))
		}) {
			return true
		}
	}
	return false
}
