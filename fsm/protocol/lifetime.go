package protocol

import (
	"fmt"

	"example.com/gstate/tree"
)

// A lease keeps an item or session alive until a time on the replicated clock. Only
// KindTick commands advance that clock; replicas never read their own.
//
// A lease starts at the second tick after it is granted. The first tick may have
// been measured before the grant and only logged after it. The leader measures the
// second after the first, and so the grant, has been applied. A lease therefore
// never expires early, and expires late by the time between ticks.

// MaxLease is the longest lease in milliseconds, about 317 years.
const MaxLease = 10_000_000_000_000

// validLease checks that ttl is an integer from 1 to MaxLease.
func validLease(ttl tree.Value) error {
	if ttl.Kind() != tree.Int || ttl.Int() < 1 || ttl.Int() > MaxLease {
		return fmt.Errorf("%w: lease TTL is %v; it must be 1 to %d ms", tree.ErrInvalid, ttl, uint64(MaxLease))
	}
	return nil
}

// An item's on-leave operations run when it is removed by a write, by lease expiry
// or with its owner. They run atomically as part of the cascade, after the item's
// dependents are removed. From ProtectLevel on, one whose item is missing is skipped. After any
// other failure all are dropped, and no caller is there to get the error. They
// cannot register further on-leave operations, so every chain terminates.

const (
	// MaxLeave is the maximum number of on-leave operations of one item. See
	// [OpOnLeave].
	MaxLeave = 64
	// MaxLeaveBytes is the maximum total encoded size of an item's on-leave operations,
	// which are stored as one value.
	MaxLeaveBytes = tree.MaxValueBytes
)

// validateOnLeave checks the number, kinds and size of the on-leave operations in o.
func (o Operation) validateOnLeave(from provenance) error {
	if n := len(o.Leave); n > MaxLeave {
		return fmt.Errorf("%w: %d on-leave operations, the limit is %d", tree.ErrTooLarge, n, MaxLeave)
	}
	for _, operation := range o.Leave {
		if !operation.Kind.AllowedOnLeave() {
			return fmt.Errorf("%w: %v is not allowed as an on-leave operation", tree.ErrInvalid, operation.Kind)
		}
	}
	if err := ValidateOperations("on-leave operation", o.Leave, from); err != nil {
		return err
	}
	if n := len(AppendOperations(nil, o.Leave)); n > MaxLeaveBytes {
		return fmt.Errorf("%w: on-leave operations have %d bytes, the limit is %d", tree.ErrTooLarge, n, MaxLeaveBytes)
	}
	return nil
}

// Spare selects items by their lifetimes. An operation that would remove such an item fails with [ErrConflict].
// A new lifetime changes no revision, so no condition tells a writer that one was added after it had looked.
// Any value but 0 requires [ProtectLevel].
//
// It is exported for gstate's own packages.
type Spare uint8

const (
	// SpareTemporary selects the items that fsm.State.Temporary lists.
	//
	// It is exported for gstate's own packages.
	SpareTemporary Spare = 1
	// SpareLifetimes selects the items that fsm.State.CheckNoLifetimes refuses.
	//
	// It is exported for gstate's own packages.
	SpareLifetimes Spare = 2
)
