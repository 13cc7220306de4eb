// Package shares divides a node's memory budget. Every size that follows from the budget is
// computed here, so that the shares can be added up in one place.
package shares

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	// MinBudget is the smallest valid budget.
	MinBudget = 16 << 20
	// processBytes is what an idle process needs.
	processBytes = 16 << 20
	// stateCopies is the rest of the budget divided by the state's limit. A restore holds the old state
	// and about two copies of the new one, and the garbage collector needs the fourth part.
	stateCopies = 4
)

// The largest values of the shares that other packages need as constants.
const (
	MaxChange        = 256 << 20
	MaxRecentChanges = 32 << 20
)

// The range of [Shares].Connections. The default limit of watches fits at the lower end, and the upper
// end is below common limits of open files.
const (
	MinConnections = 1536
	MaxConnections = 4096
)

// connectionBytes is the budget for each HTTP connection. A connection with a small request, which the
// account always admits, takes up to half of that.
const connectionBytes = 128 << 10

// Shares is a divided budget. Sizes are in bytes.
//
// Process, State and Work are memory that a busy node really uses, and always fit in the budget.
// The buffers are ceilings. Each must hold at least one or two commands of the largest size, so
// all of them fit beside the first three only in a budget of 384 MiB or more. A smaller node
// relies on most commands being far smaller.
type Shares struct {
	// Process is for the program's code, its goroutines and the Go runtime.
	Process int64
	// State is the size of the state that the budget allows.
	State int64
	// Work is the capacity of the node's account, which covers requests, watches and idempotency keys.
	Work int64

	// Writes is the buffer for the writes that are queued for the leader.
	Writes int64
	// LogCache is the buffer for recent log entries, and Append that for one AppendEntries RPC.
	// See [Entries].
	LogCache, Append int64
	// AppliedChanges is the buffer for the changes of the batch that is being applied, and
	// RecentChanges that for the changes which watches have yet to read.
	AppliedChanges, RecentChanges int64
	// History is the buffer for the history of a node without a data directory, including what cursors hold.
	// A node with a directory uses it for the segments for which it has had no file descriptor.
	History int64
	// MirrorSnapshot is the buffer for a snapshot that is encoded once for several mirrors.
	MirrorSnapshot int64

	// The other fields take no memory of their own.

	// Replay limits the log since the last snapshot. Raft reads all of it into memory at a restart,
	// before the node has any work.
	Replay int64
	// Change limits one change in the history. A reader reserves it in the account. The limit allows for
	// the removal of the whole state.
	Change int64
	// BodyValues is the most JSON values in a request body, which is more than the state can hold.
	BodyValues int64
	// Connections is the most connections to one HTTP port.
	Connections int
}

// Divide returns the shares of a budget of at least [MinBudget] bytes.
func Divide(budget int64) Shares {
	part := func(divisor, least, most int64) int64 { return min(max(budget/divisor, least), most) }
	const command = protocol.MaxCommandBytes
	state := StateLimit(budget)
	return Shares{
		Process: min(processBytes, budget/2),
		State:   state,
		Work:    state / 2 * 3,

		Writes:         part(32, 2*command, 16*command),
		LogCache:       part(8, 8*command, 128*command),
		Append:         part(32, 2*command, 16*command), // Raft's default of 64 entries is too many, because each is a batch
		AppliedChanges: part(16, 2*command, MaxChange),
		RecentChanges:  part(32, command, MaxRecentChanges),
		History:        budget / 16,
		MirrorSnapshot: part(64, 1<<20, 64<<20),

		Replay:      max(budget/16, command),
		Change:      part(stateCopies, command, MaxChange),
		BodyValues:  budget / stateCopies / tree.Internals.EstimateMemory(1, 0),
		Connections: int(part(connectionBytes, MinConnections, MaxConnections)),
	}
}

// Entries returns the number of log entries of the largest size that fit in a share.
func Entries(share int64) int { return int(share / protocol.MaxCommandBytes) }

// StateLimit returns [Shares].State alone. Members of different releases exchange their budgets and
// not their limits, so all releases must compute the same result.
func StateLimit(budget int64) int64 {
	return max((budget-processBytes)/stateCopies, budget/(2*stateCopies))
}

// KeyLimit returns the part of [Shares].Work that idempotency keys may take. The keys are replicated,
// so their limit follows from the cluster's limit of the state, and not from one node's budget.
func KeyLimit(stateLimit int64) int64 { return stateLimit / 8 }
