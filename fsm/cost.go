package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// maxCleanup is the budget of one phase of work that cannot be rejected: ending
// lifetimes and running their cascade, starting leases, expiring leases, or
// collecting stale records. A phase pauses after the step that exhausts it.
const maxCleanup = MaxCost / 8

// pathCost returns the cost of copying, hashing or looking up a path.
func pathCost(path tree.Path) int64 {
	cost := int64(len(path)) * protocol.LookupCost
	for _, key := range path {
		cost += int64(len(key)) * protocol.ByteCost
	}
	return cost
}

// meter accounts for the work of the current command. Charges must depend only on
// the command and the replicated state, never on batching, caches or the word size. Costs are int64
// because a product or a sum can exceed 32 bits before it is compared with a limit.
type meter struct {
	// enforced is false below CostLevel, where work is counted but not limited.
	enforced bool
	// spent counts against MaxCost, and cleanup against maxCleanup. Charges go to the cleanup
	// counter while the flag below is set.
	spent, cleanup int64
	cleaning       bool
	// finished is the cost of the command's earlier cleanup phases, and of its searches. No limit depends on it.
	finished int64
}

// begin starts a command whose estimate has the given cost.
func (m *meter) begin(cost int64) { *m = meter{enforced: m.enforced, spent: cost} }

func (m *meter) charge(cost int64) {
	if m.cleaning {
		m.cleanup += cost
	} else {
		m.spent += cost
	}
}

// spend charges for work that is about to be done. It returns a *LimitError if the
// command has exceeded MaxCost.
func (m *meter) spend(cost int64) error {
	m.spent += cost
	if m.enforced && m.spent > MaxCost {
		return protocol.CostError(m.spent)
	}
	return nil
}

// enterCleanup directs charges to the cleanup budget and returns the previous mode, which the caller must
// restore.
func (m *meter) enterCleanup() (was bool) {
	was, m.cleaning = m.cleaning, true
	return was
}

func (m *meter) restoreMode(was bool) { m.cleaning = was }

// phase starts a cleanup phase with a full budget.
func (m *meter) phase() { m.finished, m.cleanup, m.cleaning = m.finished+m.cleanup, 0, true }

// paused reports whether the current cleanup phase must leave its remaining work to
// a later command.
func (m *meter) paused() bool { return m.enforced && m.cleanup >= maxCleanup }
