package world

import (
	"context"
	"errors"

	"example.com/gstate/cluster"
)

// Expected reports whether a fault can explain the error. Rejections by the state machine do not
// count.
func Expected(err error) bool {
	for _, target := range []error{
		cluster.ErrOutcomeUnknown, cluster.ErrNoLeader, cluster.ErrBusy, cluster.ErrClosed,
		context.DeadlineExceeded, context.Canceled,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// WriteResult is the outcome of a write.
type WriteResult int

// The outcomes of a write. Conflict, Missing and Exists are rejections by the state machine.
const (
	Applied WriteResult = iota
	Conflict
	Missing
	Exists
	UnknownOutcome
	// NotApplied means that the write was not applied and never will be.
	NotApplied
)

// String returns the outcome as text, such as "not found".
func (r WriteResult) String() string {
	return []string{"ok", "conflict", "not found", "exists", "unknown", "not applied"}[r]
}

// ResultOf classifies the error of a write.
func ResultOf(err error) WriteResult {
	switch {
	case err == nil:
		return Applied
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		return UnknownOutcome
	case errors.Is(err, cluster.ErrConflict):
		return Conflict
	case errors.Is(err, cluster.ErrNotFound):
		return Missing
	case errors.Is(err, cluster.ErrExists):
		return Exists
	}
	return NotApplied
}
