package cluster

import (
	"context"
	"fmt"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// hostQueues offers the queues and locks of package recipe what they need from the node.
func (n *Node) hostQueues() {
	host := &n.queues
	host.Node, host.ID, host.Stores = n, n.cfg.ID, storedMemory
	host.Upgraded = func() bool { return n.applied.Level() >= fsm.QueueLevel }
	host.RequireUpgrade = func(ctx context.Context) error {
		if level := n.levels.Initialized(ctx); level < fsm.QueueLevel {
			return fmt.Errorf("%w: a sequence, or a key that is unique while waiting, needs feature level %d, and this node is at level %d; upgrade all members",
				ErrLevel, fsm.QueueLevel, level)
		}
		return nil
	}
	var options watchOptions
	Share(queuelayout.HostKey{}, &host)(&options)
	options.share(n.shared)
}

// storedMemory implements queuelayout.Host.Stores.
func storedMemory(ops []Op) (memory int64) {
	for _, op := range ops {
		o := op.operation
		isTimes := o.Value.Kind() == tree.Bytes && len(o.Path) > 0 && o.Path[len(o.Path)-1] == queuelayout.Times
		if o.Kind.CarriesValue() && o.Kind != fsm.OpDeclare && !isTimes {
			memory += o.Value.UnpackedMemoryAt("")
		}
	}
	return memory
}
