package cluster

import (
	"errors"
	"sync/atomic"
)

// failures counts failed writes by reason.
type failures [len(failureReasons) + 1]atomic.Uint64

// failureReasons maps errors to metric labels; the first match wins. ErrOutcomeUnknown comes first
// because it may wrap any of the others.
var failureReasons = [...]struct {
	err    error
	reason string
}{
	{ErrOutcomeUnknown, "outcome_unknown"},
	{ErrNotFound, "not_found"},
	{ErrExists, "exists"},
	{ErrWrongKind, "wrong_kind"},
	{ErrConflict, "conflict"},
	{ErrTooLarge, "too_large"},
	{ErrQuota, "quota"},
	{ErrLevel, "level"},
	{ErrInvalid, "invalid"},
	{ErrBusy, "busy"},
	{ErrNoLeader, "no_leader"},
	{ErrClosed, "closed"},
}

// defaultFailureReason labels errors that match none of failureReasons, which come from the caller's context.
const defaultFailureReason = "canceled"

func (f *failures) count(err error) {
	for i, known := range failureReasons {
		if errors.Is(err, known.err) {
			f[i].Add(1)
			return
		}
	}
	f[len(failureReasons)].Add(1)
}

// samples returns the counts by reason.
func (f *failures) samples() []Sample {
	var all []Sample
	for i, known := range failureReasons {
		all = append(all, Sample{Label: known.reason, Value: float64(f[i].Load())})
	}
	return append(all, Sample{Label: defaultFailureReason, Value: float64(f[len(failureReasons)].Load())})
}
