package cluster

import (
	"context"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/memory"
)

// MinMemoryBudget is the smallest valid Config.MemoryBudget.
const MinMemoryBudget = memory.MinBudget

// Memory compares the size of the state with the memory available for it. All
// figures are in bytes.
type Memory struct {
	// Budget is this node's memory budget; see Config.MemoryBudget.
	Budget int64
	// State is the estimated heap size of the items and their lifetimes. It is the same
	// on all nodes at the same point in the log.
	State int64
	// Limit is the size beyond which State may not grow: about a quarter of the
	// smallest budget among this node and the voters.
	Limit int64
	// LimitedBy is the ID of the node with that budget. If it is a mirror, the cluster
	// accepts more, and the mirror stops following at twice Limit.
	LimitedBy string
}

// Share returns State as a fraction of Limit. From 1 on, writes that grow the state
// fail with [ErrQuota].
func (m Memory) Share() float64 { return float64(m.State) / float64(m.Limit) }

// Memory returns the size of this node's state and its limit. It does not block.
func (n *Node) Memory() Memory { return Memory(n.memory.OwnUsage()) }

// WorkMemory is the memory that a node's work holds beside the state, in estimated bytes.
type WorkMemory struct {
	// Used is the sum of the six kinds below. Beyond Limit, requests wait their turn, and
	// new or growing watches fail with ErrBusy. Limit is about three eighths of the node's
	// budget, and less if the state or the heap is too large; see Config.HeapLimit.
	Used, Limit int64
	// Watches covers watches, views and indexes, which may use two thirds of Limit. Queries
	// covers the results that are being computed or sent.
	Watches, Queries int64
	// History covers rebuilt past trees. OldTrees is what backups, snapshots and slow HTTP
	// clients keep alive of earlier revisions. Trees that the service itself keeps are not counted.
	History, OldTrees int64
	// Bodies covers HTTP request bodies, and Snapshots the snapshots and backups in transfer.
	Bodies, Snapshots int64
	// Waiting is the number of requests that wait for memory.
	Waiting int
}

// WorkMemory returns this node's use of memory beside the state. It does not block.
func (n *Node) WorkMemory() WorkMemory {
	s := n.account.Stats()
	return WorkMemory{
		Used: s.Used.Total(), Limit: s.Capacity, Waiting: s.Waiting,
		Watches: s.Used[account.Watches], Queries: s.Used[account.Queries],
		History: s.Used[account.History], OldTrees: s.Used[account.OldTrees],
		Bodies: s.Used[account.Bodies], Snapshots: s.Used[account.Snapshots],
	}
}

// runAccount monitors the memory account until ctx is done.
func (n *Node) runAccount(ctx context.Context) {
	n.account.Run(ctx, account.MonitorOptions{
		StateLimit: memory.StateLimit(int64(n.cfg.MemoryBudget)), HeapLimit: int64(min(n.cfg.HeapLimit, memory.Unlimited)), Log: n.log,
	})
}

// BeginRequest returns a context for the calls that serve one request. A tree that [Node.TreeAt]
// rebuilds under that context counts against the node's memory until end is called, instead of only
// until TreeAt returns. Use it in a server that holds such trees while it responds to slow clients.
// It does not block. The caller must call end, and should not share the context between requests.
func (n *Node) BeginRequest(ctx context.Context) (_ context.Context, end func()) {
	ctx, _, end = n.account.Join(ctx)
	return ctx, end
}

// ProcessMemoryLimit returns the memory available to this process in bytes: the
// smallest of its cgroup limits (version 1 or 2, including memory.high and all ancestors), the Go
// runtime's soft limit (GOMEMLIMIT), the machine's RAM, and RLIMIT_DATA less what
// thread stacks and the runtime's tables take from it. On macOS it considers only the
// soft limit and the RAM, and on other systems only the soft limit. If no limit is
// known, it returns 1<<60. On a 32-bit platform it returns at most 2 GiB.
// It is the default of [Config].MemoryBudget.
func ProcessMemoryLimit() uint64 { return memory.ProcessLimit() }
