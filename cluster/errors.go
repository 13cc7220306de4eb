package cluster

import (
	"errors"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// Error describes a failed call. Operation names what failed, such as "update", and
// Path is where. Revision is the revision of the conflicting change if a condition
// found one, otherwise that of the tree that rejected the call, or 0. Err is the
// cause; test it with [errors.Is] against this package's error variables. A
// rejected write has the same Error on whichever node it was submitted.
type Error = protocol.Error

// Errors that mean that a write was not applied and never will be.
var (
	// ErrNotFound means that a required item or member does not exist. It reflects
	// the state when the write was applied, even if the caller's local tree still
	// has the item.
	ErrNotFound = tree.ErrNotFound
	// ErrExists means that an item or member already exists.
	ErrExists = tree.ErrExists
	// ErrDuplicate means that another entry has the value of a unique field; see Map.Unique.
	// It does not match ErrExists, which the caller of a repeated Insert takes for success.
	ErrDuplicate = errors.New("duplicate value")
	// ErrConflict means that a condition did not hold when the write was applied: a
	// compare-and-swap failed. Read again and retry.
	ErrConflict = protocol.ErrConflict
	// ErrWrongKind means that an item has the wrong kind for an operation, such as
	// Add on a string, or cannot be decoded as the type of a Ref or Map.
	ErrWrongKind = protocol.ErrWrongKind
	// ErrInvalid means that the input is invalid. Retrying does not help.
	ErrInvalid = tree.ErrInvalid
	// ErrTooLarge means that a limit was exceeded. The message names the limit.
	ErrTooLarge = tree.ErrTooLarge
	// ErrQuota means that the write would exceed a quota, or the memory limit (see
	// Config.MemoryBudget). The error chain contains a *QuotaError.
	ErrQuota = protocol.ErrQuota
	// ErrLevel means that the call needs a higher feature level than the cluster
	// has, because a member runs an older release or is unreachable. The message
	// or Status.LevelHeldBack names the member. A write that cannot learn the level
	// for lack of a quorum fails with ErrNoLeader instead.
	ErrLevel = errs.ErrLevel
	// ErrBusy means that this node cannot accept a write: it has no memory to queue one
	// that stores more than 32 KiB, its disk or those of too many voters are full (see
	// Config.DiskFull), or its Raft log was deleted. It also means that the node has no
	// memory for a request, a watch or an index, or no file descriptor to read its history.
	// Retry later or on another node.
	ErrBusy = errs.ErrBusy
	// ErrNoLeader means that no leader is known, because a quorum is unreachable or
	// an election is in progress. Retry later.
	ErrNoLeader = errs.ErrNoLeader
	// ErrNotReady means that the node has not caught up with the cluster since it
	// started, so it cannot serve local reads yet. It also appears in
	// Status.NotReady when the node cannot store entries or is lagging, and in the errors
	// of reads on a mirror for which the state is too large.
	ErrNotReady = errs.ErrNotReady
	// ErrClosed means that the node was closed or has failed. Node.Err returns the
	// cause of a failure.
	ErrClosed = errs.ErrClosed
)

// ErrCompacted means that the history no longer has a revision, like etcd's error of the
// same name. The error chain contains a [*CompactedError].
var ErrCompacted = errs.ErrCompacted

// CompactedError reports a revision that is no longer retained. Revision is the revision
// that was asked for, and Oldest is the oldest one that can still be read. It matches
// [ErrCompacted].
type CompactedError = history.CompactedError

// ErrSlow ends a watch with [EndWhenSlow] that has missed changes, because the consumer
// fell behind the history or [Since] named an older revision. The error also matches
// [ErrCompacted].
var ErrSlow = errors.New("watch is too far behind: changes may have been missed")

// ErrOutcomeUnknown means that a write may have been applied, or may still be. It
// occurs when the context is done or the node is closed while the write is in
// flight, or when the write's session is evicted before a retry. Every other write
// error means that the write was not applied.
//
// The error chain also contains the cause and an [*UnknownOutcome]. Pass its ID to
// [Node.Outcome] to resolve the write.
var ErrOutcomeUnknown = errs.ErrOutcomeUnknown

// ErrGivenUp is returned by [Node.Outcome] for a write that was not applied and
// never will be. It is safe to submit the write again.
var ErrGivenUp = protocol.ErrGivenUp

// Errors that mean that a membership change was not made.
var (
	// ErrMajority means that the change would lose the quorum: a majority of the
	// resulting voters is not reachable and caught up.
	ErrMajority = errs.ErrMajority
	// ErrJoinDenied means that the cluster rejected a joining node or a mirror because
	// the cluster name or the credentials are wrong. Open returns it.
	ErrJoinDenied = errs.ErrJoinDenied
)

// ErrRemoved means that this member was removed from the cluster. [Node.Err]
// returns it after the node stops for that reason, and [Open] returns it for the
// member's data directory.
var ErrRemoved = errs.ErrRemoved

// Errors returned by [Open].
var (
	// ErrInUse means that another node, in this or another process, has the data
	// directory open.
	ErrInUse = errs.ErrInUse
	// ErrAddressInUse means that the listen address is already in use.
	ErrAddressInUse = transport.ErrAddressInUse
	// ErrWrongIdentity means that the data directory belongs to another member ID or
	// another cluster. Node.Err returns it for a member or mirror whose state is from another
	// bootstrap than the running cluster (see Node.Identity), for a member of the newer of
	// two clusters that have met, and for a leader whose log has lost the cluster's first
	// entries. Such a node keeps its data.
	ErrWrongIdentity = errs.ErrWrongIdentity
	// ErrPeersMismatch means that Config.Peers describes a different cluster than
	// the existing one, so that using it could create two clusters. Add members with
	// Config.Join instead. Node.Err returns it if a running member finds such a
	// second cluster, and Status.NotReady matches it on a new node that refuses to
	// bootstrap one.
	ErrPeersMismatch = errs.ErrPeersMismatch
	// ErrDiverged means that this member's state differs from the quorum's, which
	// indicates a bug or a hardware fault. The node stops, Node.Err returns the
	// error, and the state is saved in the subdirectory "diverged" for inspection.
	// Open fails until Rejoin is called.
	ErrDiverged = fsm.ErrDiverged
	// ErrCorrupt means that the Raft log, a snapshot or a backup is damaged.
	ErrCorrupt = tree.ErrCorrupt
	// ErrVersion means that the data was written by a newer release, in a format or
	// at a feature level that this release does not support.
	ErrVersion = tree.ErrVersion
)
