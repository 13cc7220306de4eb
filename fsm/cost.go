package fsm

import "example.com/gstate/tree"

// MaxCost is the budget of one command from feature level 3 on, in units of about
// one allocated byte. It allows a value of about 1,000,000 leaves or 450,000 arrays
// and objects. Every condition and operation is charged before it runs, and a
// command that exceeds the budget fails with [CodeTooLarge]. [EncodeBody] rejects a
// command whose encoding alone shows that.
//
// A command that only has remove and delete operations always fits, unless they have [Operation].Spares.
// The work that follows a removal has a budget of its own, and later ticks do what exceeds it.
const MaxCost = 128 << 20

// maxCleanup is the budget of one phase of work that cannot be rejected: ending
// lifetimes and running their cascade, starting leases, expiring leases, or
// collecting stale records. A phase pauses after the step that exhausts it.
const maxCleanup = MaxCost / 8

// Unit costs of a command's work. One unit is about one allocated byte or a few nanoseconds. The
// costs determine which commands are rejected and where a cascade pauses, so changing one requires
// a new feature level.
const (
	byteCost      = 2    // one byte of a command: copying, validating and hashing it
	itemCost      = 128  // one item of a value: decoding, building and hashing it
	parentCost    = 160  // in addition for an array or object
	lookupCost    = 32   // following one key of a path
	compareCost   = 3    // comparing two short leaves
	conditionCost = 256  // one condition
	operationCost = 1024 // one operation, with the pages that it copies
	queryByteCost = 96   // one byte of the text of a query
	queryWorkCost = 128  // one unit of MaxQueryWork
	checkCost     = 512  // reading a lifetime record or an index list
	recordCost    = 2048 // creating, changing or ending a lifetime record or a setting
	indexCost     = 768  // one entry of the "beneath" index
)

// pathCost returns the cost of copying, hashing or looking up a path.
func pathCost(path tree.Path) int64 {
	cost := int64(len(path)) * lookupCost
	for _, key := range path {
		cost += int64(len(key)) * byteCost
	}
	return cost
}

// meter accounts for the work of the current command. Charges must depend only on
// the command and the replicated state, never on batching, caches or the word size. Costs are int64
// because a product or a sum can exceed 32 bits before it is compared with a limit.
type meter struct {
	// enforced is false below costLevel, where work is counted but not limited.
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

// spend charges for work that is about to be done. It returns a *limitError if the
// command has exceeded MaxCost.
func (m *meter) spend(cost int64) error {
	if m.spent += cost; m.enforced && m.spent > MaxCost {
		return costError(m.spent)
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

// costLimit names MaxCost in a limitError.
const costLimit = "cost"

func costError(cost int64) error { return &limitError{costLimit, cost, MaxCost} }
