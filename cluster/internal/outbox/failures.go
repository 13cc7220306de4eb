package outbox

import (
	"errors"
	"iter"
	"sync/atomic"

	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// failures counts failed writes by reason.
type failures [len(failureReasons) + 1]atomic.Uint64

// failureReasons maps errors to metric labels; the first match wins. ErrOutcomeUnknown comes first
// because it may wrap any of the others.
var failureReasons = [...]struct {
	err    error
	reason string
}{
	{errs.ErrOutcomeUnknown, "outcome_unknown"},
	{tree.ErrNotFound, "not_found"},
	{tree.ErrExists, "exists"},
	{fsm.ErrWrongKind, "wrong_kind"},
	{fsm.ErrConflict, "conflict"},
	{tree.ErrTooLarge, "too_large"},
	{fsm.ErrQuota, "quota"},
	{errs.ErrLevel, "level"},
	{tree.ErrInvalid, "invalid"},
	{errs.ErrBusy, "busy"},
	{errs.ErrNoLeader, "no_leader"},
	{errs.ErrClosed, "closed"},
}

// defaultFailureReason labels errors that match none of failureReasons, which come from the caller's context.
const defaultFailureReason = "canceled"

// FailureReason returns the metric label for the error of a write, and its index in failures.
func FailureReason(err error) (reason string, index int) {
	for i, known := range failureReasons {
		if errors.Is(err, known.err) {
			return known.reason, i
		}
	}
	return defaultFailureReason, len(failureReasons)
}

func (f *failures) count(err error) {
	_, i := FailureReason(err)
	f[i].Add(1)
}

// Failures returns an iterator over all reasons, with the number of writes that failed for each.
func (o *Outbox) Failures() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for i, known := range failureReasons {
			if !yield(known.reason, o.failures[i].Load()) {
				return
			}
		}
		yield(defaultFailureReason, o.failures[len(failureReasons)].Load())
	}
}
