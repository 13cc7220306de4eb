package cluster

import (
	"context"

	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func init() {
	testhook.OpenRelease = func(ctx context.Context, config any, known protocol.Level) (any, error) {
		return openAt(ctx, config.(Config), known)
	}
	testhook.MeasureDiskBy = func(config any, free func() uint64) {
		config.(*Config).freeBytes = func(string) (uint64, bool) { return free(), true }
	}
	testhook.StallBy = func(config any, stall func()) { config.(*Config).stall = stall }
	testhook.ComponentsOf = func(node any) testhook.Components { return node.(*Node).components() }
	testhook.EventResult = func(event any) *tree.Result { return event.(Event).result }
}

func (n *Node) components() testhook.Components {
	c := testhook.Components{Env: n.env(), Account: n.account, Levels: n.levels, Router: n.router, Reads: n.reads, Watches: n.watches, History: n.history}
	if m, ok := n.part.(*memberPart); ok {
		c.Raft, c.RaftTransport, c.Transport, c.Machine, c.Reconfig = m.raft, m.raftTransport, m.transport, m.applier.Machine, m.reconfig
	}
	return c
}
