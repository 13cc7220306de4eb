package reconfig

import (
	"errors"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/tree"
)

// Membership requests are idempotent: each names a desired state, such as "b is a
// voter". Any node forwards them to the leader, and retries after a lost response
// or a leader change.
//
// An abandoned request can be delayed in the network until its member has been
// replaced by another with the same ID. So a request carries the index of the
// configuration it was made for, and the leader asks for a retry if the
// configuration has changed since.

// Change is the desired state of one member.
type Change struct {
	Action changeAction `json:"action"`
	Member string       `json:"member"`
	// Address is the member's address, for Add and Move.
	Address string `json:"address,omitempty"`
	// Empty reports, for Add, that the member's data directory is empty.
	Empty bool `json:"empty,omitempty"`
	// Instance is the random token of the requester's process, for Readmit.
	Instance string `json:"instance,omitempty"`
	// Since is the index of a configuration that was committed before the request
	// was sent. 0 means that the request never becomes outdated.
	Since uint64 `json:"since,omitempty"`
	// Author is the caller, for the audit trail. It is empty for a node's request about itself.
	Author string `json:"author,omitempty"`
	// stopping reports, for Transfer, that this node is about to stop. It is never sent.
	stopping bool
}

// changeAction names the desired state. See package bootstrap for the purpose of Readmit.
type changeAction string

// The actions of a Change.
const (
	Add      changeAction = "add"      // the node is a member
	Move     changeAction = "move"     // the member has the given address
	Promote  changeAction = "promote"  // the member is a voter
	Demote   changeAction = "demote"   // the member is a non-voter
	Remove   changeAction = "remove"   // the node is not a member
	Transfer changeAction = "transfer" // the member is the leader
	Readmit  changeAction = "renew"    // a quorum has committed an entry without the member
)

// Result is the leader's response. Unless Rejection or Outdated is set, the change
// is in effect.
type Result struct {
	// Outdated reports that nothing was done, because Index is newer than Change.Since.
	Outdated  bool   `json:"outdated,omitempty"`
	Rejection Reason `json:"refusal,omitempty"`
	Text      string `json:"text,omitempty"`
	// Leader and Term identify the leader that made the change.
	Leader string `json:"leader,omitempty"`
	Term   uint64 `json:"term,omitempty"`
	// Successor is the leader after a Transfer.
	Successor string `json:"successor,omitempty"`
	// Identity is that of the leader's cluster (package bootid), if it has one.
	Identity string `json:"identity,omitempty"`
	// Index is the index of the committed configuration with the change.
	Index uint64 `json:"index,omitempty"`
}

// Reason is the wire name of a permanent rejection. All other errors are
// transient, and the request is retried.
type Reason string

var rejectReasons = map[Reason]error{
	"invalid":   tree.ErrInvalid,
	"not found": tree.ErrNotFound,
	"exists":    tree.ErrExists,
	"majority":  errs.ErrMajority,
	"level":     errs.ErrLevel,
	"denied":    errs.ErrJoinDenied,
}

// ReasonOf returns the wire name of err, or "" if err is transient.
func ReasonOf(err error) Reason {
	for name, sentinel := range rejectReasons {
		if errors.Is(err, sentinel) {
			return name
		}
	}
	return ""
}

// Err returns the rejection as an error, or nil.
func (r Result) Err() error {
	if r.Rejection == "" {
		return nil
	}
	sentinel, ok := rejectReasons[r.Rejection]
	if !ok {
		sentinel = tree.ErrInvalid // a reason added by a newer release
	}
	return &rejectedError{sentinel, r.Text}
}

// rejectedError is a rejection from another node. Its text already includes the
// sentinel's.
type rejectedError struct {
	sentinel error
	text     string
}

func (e *rejectedError) Error() string { return e.text }
func (e *rejectedError) Unwrap() error { return e.sentinel }

// Rejected returns the response that reports a permanent rejection.
func Rejected(err error) Result { return Result{Rejection: ReasonOf(err), Text: err.Error()} }
