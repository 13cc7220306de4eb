package cluster

import (
	"fmt"
	"io"

	"example.com/gstate/cluster/internal/memory"
	"example.com/gstate/fsm"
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

// memoryShare returns the budget divided by parts, within the given bounds. It sizes
// the buffers that are too large for a small node.
func (c Config) memoryShare(parts uint64, least, most int) int {
	return int(min(max(c.MemoryBudget/parts, uint64(least)), uint64(most)))
}

// ReadBackup is like the function [ReadBackup], but stops reading as soon as the
// backup is too large for [Node.Restore] on this cluster, before it has exhausted this
// node's memory. The error then matches [ErrQuota].
func (n *Node) ReadBackup(r io.Reader) (Backup, error) {
	m := n.memory.Usage()
	return backupOf(fsm.DecodeBackupWithin(r, m.Limit+m.Headroom()))
}

// checkFits returns an error if the state in b exceeds the memory limit.
func (n *Node) checkFits(b Backup) error {
	m, needs := n.memory.Usage(), fsm.Backup{Tree: b.Tree, Lives: b.lifetimes}.Memory()
	if needs <= m.Limit+m.Headroom() {
		return nil
	}
	return fmt.Errorf("the backup needs %d bytes of memory, too much for member %s: %w",
		needs, m.LimitedBy, &QuotaError{What: fsm.QuotaMemory, Would: uint64(needs), Limit: uint64(m.Limit)})
}

func (n *Node) memoryMetrics() []Metric {
	m := n.Memory()
	return []Metric{
		gauge("gstate_memory_budget_bytes", "Memory budget of this node.", m.Budget),
		gauge("gstate_memory_state_bytes", "Estimated memory taken by the items and their lifetimes.", m.State),
		gauge("gstate_memory_limit_bytes", "Size of the state in memory at which writes that grow it are rejected.", m.Limit),
	}
}

// ProcessMemoryLimit returns the memory available to this process in bytes: the
// smallest of its cgroup limit (version 1 or 2, including all ancestors), the Go
// runtime's soft limit (GOMEMLIMIT), the machine's RAM, and RLIMIT_DATA less what
// thread stacks and the runtime's tables take from it. On macOS it considers only the
// soft limit and the RAM, and on other systems only the soft limit. If no limit is
// known, it returns 1<<60.
// It is the default of [Config].MemoryBudget.
func ProcessMemoryLimit() uint64 { return memory.ProcessLimit() }
