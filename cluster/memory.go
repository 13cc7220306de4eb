package cluster

import (
	"context"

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
	// LimitedBy is the ID of the member with that budget.
	LimitedBy string
}

// Share returns State as a fraction of Limit. From 1 on, writes that grow the state
// fail with [ErrQuota].
func (m Memory) Share() float64 { return float64(m.State) / float64(m.Limit) }

// Memory returns the size of this node's state and its limit. It does not block.
func (n *Node) Memory() Memory { return Memory(n.memory.Usage()) }

// BeginRequest returns a context for the calls that serve one request. A tree that [Node.TreeAt]
// rebuilds under that context counts against the node's memory until end is called, instead of only
// until TreeAt returns. Use it in a server that holds such trees while it responds to slow clients.
// It does not block. The caller must call end, and should not share the context between requests.
func (n *Node) BeginRequest(ctx context.Context) (_ context.Context, end func()) {
	ctx, _, end = n.account.Join(ctx)
	return ctx, end
}

// ProcessMemoryLimit returns the memory available to this process in bytes: the
// smallest of its cgroup limit (version 1 or 2, including all ancestors), the Go
// runtime's soft limit (GOMEMLIMIT), the machine's RAM, and RLIMIT_DATA less what
// thread stacks and the runtime's tables take from it. On macOS it considers only the
// soft limit and the RAM, and on other systems only the soft limit. If no limit is
// known, it returns 1<<60. On a 32-bit platform it returns at most 2 GiB.
// It is the default of [Config].MemoryBudget.
func ProcessMemoryLimit() uint64 { return memory.ProcessLimit() }
