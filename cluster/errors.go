package cluster

import (
	"errors"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// Error is a refused or failed call. Its fields are Operation (what was
// refused, such as "update"), Path, Revision (of the change that a condition
// found, else of the tree that refused, 0 without one) and Err, a cause that
// matches one of the errors below: see fsm.Error. It is the same whether the
// call was decided on this instance or on another.
type Error = fsm.Error

// Errors of a write that was certainly not applied, and never will be.
var (
	// ErrNotFound: an item that must be there is missing. An update of what
	// another instance has removed ends so, whatever the caller still sees.
	ErrNotFound = tree.ErrNotFound
	// ErrExists: an item that must be missing is there.
	ErrExists = tree.ErrExists
	// ErrConflict: a condition did not hold when the write was applied.
	ErrConflict = fsm.ErrConflict
	// ErrWrongKind: an operation met an item of a kind that it is not for, or a
	// typed handle (Ref, Map) one that is not of its type.
	ErrWrongKind = fsm.ErrWrongKind
	// ErrInvalid: the input is wrong, and would be at any time.
	ErrInvalid = tree.ErrInvalid
	// ErrTooLarge: a limit is exceeded; the text names it.
	ErrTooLarge = tree.ErrTooLarge
	// ErrQuota: the write would leave more at a path than its quota allows. A
	// *QuotaError is in the chain.
	ErrQuota = fsm.ErrQuota
	// ErrLevel: the write needs a feature level that the cluster is not at yet,
	// since some members run an earlier release; the text names one.
	ErrLevel = errors.New("not all members can read this yet")
	// ErrBusy: too many writes wait on this instance, its disk is full or its log was
	// removed. Try again later, or on another one.
	ErrBusy = errors.New("busy")
	// ErrNoLeader: no leader is known, since a majority of the members cannot
	// be reached or has not elected one yet. Try again later.
	ErrNoLeader = errors.New("no leader")
	// ErrNotReady: the node has yet to catch up with its leader (Status.NotReady).
	ErrNotReady = errors.New("not ready")
	// ErrClosed: this node was closed, or has stopped (Node.Err says why).
	ErrClosed = errors.New("node is closed")
)

// ErrSlow is an error of Node.Watch with EndWhenSlow: changes may have been missed.
// The reader was behind by more than the node remembers, asked for changes since a
// revision before that, or a snapshot of another member was installed meanwhile.
var ErrSlow = errors.New("watch is too far behind: changes may have been missed")

// ErrOutcomeUnknown: the caller's context ended, or the node was closed, while
// the write was on its way: it may have been applied, or may be yet. No other
// error leaves that open. The cause is wrapped too, and an *UnknownOutcome is
// in the chain: with its ID, Node.Outcome finds out.
var ErrOutcomeUnknown = errors.New("outcome unknown: the write may or may not be applied")

// ErrGivenUp is an error of Node.Outcome: the write was not applied when its
// outcome was asked for, and never will be.
var ErrGivenUp = fsm.ErrGivenUp

// Errors of a change of the members, which was not made.
var (
	// ErrMajority: no majority of the voters that there would be answers and keeps up.
	ErrMajority = errors.New("it would cost the cluster its majority")
	// ErrJoinDenied: the cluster does not admit this instance, for another one is
	// meant or the token is wrong. It is an error of Open, too.
	ErrJoinDenied = errors.New("may not join")
)

// ErrRemoved is why a node stops that the cluster has removed, and an error of Open
// with its data folder.
var ErrRemoved = errors.New("removed from the cluster")

// Errors of Open.
var (
	// ErrInUse: another process, or another node of this one, has the folder.
	ErrInUse = errors.New("data folder is in use")
	// ErrAddressInUse: another process listens on the address.
	ErrAddressInUse = transport.ErrAddressInUse
	// ErrWrongIdentity: the folder belongs to another node or cluster, or to a
	// cluster of other members.
	ErrWrongIdentity = errors.New("data folder belongs to another member")
	// ErrDiverged: this member's state differs from that of the majority. It is also
	// in Node.Err. Rejoin lets the member open again.
	ErrDiverged = fsm.ErrDiverged
	// ErrCorrupt: the folder's log or snapshot is damaged.
	ErrCorrupt = tree.ErrCorrupt
	// ErrVersion: the folder, or an entry, was written by a later release.
	ErrVersion = tree.ErrVersion
)
