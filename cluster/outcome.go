package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"example.com/gstate/cluster/internal/outbox"
	"example.com/gstate/fsm"
)

// WriteID identifies a write uniquely within a cluster. [Node.Outcome] can resolve
// it only while the writing node's session exists.
type WriteID struct {
	// Session identifies the writing node's session, and Sequence is the write's
	// number in that session.
	Session, Sequence uint64
}

// String returns the ID as text, such as "2048-17".
func (id WriteID) String() string { return fmt.Sprintf("%d-%d", id.Session, id.Sequence) }

// ParseWriteID parses the output of [WriteID.String]. The error matches
// [ErrInvalid].
func ParseWriteID(text string) (WriteID, error) {
	session, sequence, _ := strings.Cut(text, "-")
	var id WriteID
	id.Session, _ = strconv.ParseUint(session, 10, 64) // after an error, the ID does not format as text
	id.Sequence, _ = strconv.ParseUint(sequence, 10, 64)
	if id.String() != text {
		return WriteID{}, fmt.Errorf("%w: %.40q is not a write ID such as 2048-17", ErrInvalid, text)
	}
	return id, nil
}

// UnknownOutcome is the error of a write that may or may not have been applied. It
// matches [ErrOutcomeUnknown] and its cause.
type UnknownOutcome struct {
	// ID identifies the write for Node.Outcome.
	ID WriteID
	// Err is the cause, such as context.DeadlineExceeded or ErrClosed.
	Err error
}

// Error returns a message with the write's ID and the cause.
func (e *UnknownOutcome) Error() string {
	return fmt.Sprintf("%v (id %v): %v", ErrOutcomeUnknown, e.ID, e.Err)
}

// Unwrap returns ErrOutcomeUnknown and the cause.
func (e *UnknownOutcome) Unwrap() []error { return []error{ErrOutcomeUnknown, e.Err} }

// Outcome resolves a write that failed with an [*UnknownOutcome]. It can be called
// on any node, even if the writing node is gone. The result is final: a write that
// has not been applied is canceled, and never will be applied.
//
// If the write was applied, Outcome returns its result. If it was rejected, Outcome
// returns an error that matches the same error variable but has no path. If it was
// canceled, the error matches [ErrGivenUp].
//
// Outcome blocks until ctx is done or the node is closed; it then fails with
// [ErrOutcomeUnknown] and can be retried. It also fails with ErrOutcomeUnknown if
// the result is no longer retained. The writing node retains its last 4,096
// unresolved writes. Other nodes can resolve a write until its session is evicted
// or has moved past it.
func (n *Node) Outcome(ctx context.Context, id WriteID) (Result, error) {
	waiting, cancel := n.tasks.Bind(ctx)
	defer cancel()
	answer, err := n.outbox.Outcome(waiting, outbox.ID(id))
	if err == nil {
		err = answer.Code.Err()
	}
	switch {
	case err == nil:
		return Result{Revision: answer.Revision, Else: answer.Else, values: answer.Results}, nil
	case errors.Is(err, fsm.ErrAnswered), errors.Is(err, fsm.ErrUnknownSession), ctx.Err() != nil, errors.Is(err, ErrClosed):
		err = &UnknownOutcome{ID: id, Err: err}
	}
	return Result{}, &Error{Operation: "write", Revision: answer.Revision, Err: err}
}
