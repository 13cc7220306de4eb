package fsm

import "example.com/gstate/fsm/protocol"

// The limits that a program can reach. docs/limits.md says what happens at each.
const (
	// MaxCommandBytes is the maximum size of an encoded write or transaction: 4 MiB.
	MaxCommandBytes = protocol.MaxCommandBytes
	// MaxOperations is the maximum number of operations in a transaction, and also that of its conditions: 4,096.
	MaxOperations = protocol.MaxOperations
	// MaxCost is the budget of one write, in units of about one allocated byte: 134,217,728.
	MaxCost = protocol.MaxCost
	// MaxQueryWork is the number of items that the queries in the conditions of one write may visit: 262,144.
	MaxQueryWork = protocol.MaxQueryWork
	// MaxLeave is the maximum number of on-leave operations of one item: 64.
	MaxLeave = protocol.MaxLeave
	// MaxLeaveBytes is the maximum encoded size of the on-leave operations of one item: 1 MiB.
	MaxLeaveBytes = protocol.MaxLeaveBytes
	// MaxLease is the longest TTL, in milliseconds: about 317 years.
	MaxLease = protocol.MaxLease
	// MaxSessionsAtLevel3 is the maximum number of write sessions, of which each node that writes has one: 8,192.
	MaxSessionsAtLevel3 = protocol.MaxSessionsAtLevel3
	// MaxQuotas is the maximum number of quotas: 1,024.
	MaxQuotas = protocol.MaxQuotas
	// MaxAuthorBytes is the maximum length of the author of a change: 128 bytes.
	MaxAuthorBytes = protocol.MaxAuthorBytes
	// MaxCursors is the maximum number of history cursors: 4,096.
	MaxCursors = protocol.MaxCursors
	// MaxDeclaredDepth is the maximum number of keys in the declared path of a recipe: 62.
	MaxDeclaredDepth = protocol.MaxDeclaredDepth
	// MaxKinds is the maximum number of kinds of recipe that are declared at one time: 64.
	MaxKinds = protocol.MaxKinds
	// MaxKindBytes is the maximum length of the kind of a recipe: 64 bytes.
	MaxKindBytes = protocol.MaxKindBytes
	// MaxKeyBytes is the memory that all idempotency keys may take together: 16 MiB.
	MaxKeyBytes = protocol.MaxKeyBytes
)

// These types are part of both the commands and the state. Package protocol documents their fields and methods.
type (
	// Error says why a write was rejected.
	Error = protocol.Error
	// QuotaError says which quota a write exceeded.
	QuotaError = protocol.QuotaError
	// Quota limits a subtree.
	Quota = protocol.Quota
	// Usage is what a subtree uses of its quota.
	Usage = protocol.Usage
	// Settings holds the settings of the cluster.
	Settings = protocol.Settings
	// Declaration describes the path of a recipe.
	Declaration = protocol.Declaration
	// Class says what a restore or a revert does with a recipe's items.
	Class = protocol.Class
)
