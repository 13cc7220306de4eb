package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"example.com/gstate/tree"
)

// Error describes a rejected command or another failed call. Use [errors.Is] to
// test its cause.
type Error struct {
	// Operation names what failed: an operation such as "set", a condition such as
	// "condition unmodified since 7", or "apply" for the command as a whole. Packages
	// cluster and web add names such as "read", "watch", "transaction", "write" and
	// "get".
	Operation string
	// Path is the path of that operation or condition, if it has one.
	Path tree.Path
	// Revision is the newest revision at the path of a failed condition, or else the
	// revision of the tree that rejected the command. It is 0 if the call did not reach
	// the state machine.
	Revision uint64
	// Err is the cause. It matches a sentinel such as [tree.ErrNotFound] or
	// [ErrConflict].
	Err error
}

// Error returns "operation path: cause (revision N)", omitting an empty path and a
// zero revision. The path is truncated to 256 bytes.
func (e *Error) Error() string {
	text := e.Operation
	if len(e.Path) > 0 {
		text += " " + truncated(e.Path.String())
	}
	text += ": " + e.Err.Error()
	if e.Revision > 0 {
		text += fmt.Sprintf(" (revision %d)", e.Revision)
	}
	return text
}

// pathTextMax limits the length of a path in an error message, in bytes. A path can be 64 KiB long,
// which is too much for a log line.
const pathTextMax = 256

// truncated truncates text for an error message and replaces invalid UTF-8, which
// an invalid path or the truncation can produce.
func truncated(path string) string {
	if len(path) > pathTextMax {
		path = path[:pathTextMax] + "..."
	}
	return strings.ToValidUTF8(path, "\uFFFD")
}

// Unwrap returns e.Err.
func (e *Error) Unwrap() error { return e.Err }

// Explain returns nil for CodeOK, and otherwise an [*Error] that names the failed
// condition or operation and wraps the code's sentinel error. t must be
// the transaction that produced a.
func (a Answer) Explain(t Transaction) error {
	cause := a.Code.Err()
	if cause == nil {
		return nil
	}
	switch {
	case a.Code == CodeQuota:
		cause = quotaError(a.Results)
	case a.Code == CodeTooLarge && len(a.Results) == 1:
		cause = limitErrorOf(a.Results[0])
	}
	explained := &Error{Operation: "apply", Revision: cmp.Or(a.Detail, a.Revision), Err: cause}
	operations := t.Operations
	if a.Else {
		operations = t.Else
	}
	at := int(a.At) - 1
	switch {
	case at >= 0 && at < len(t.Conditions):
		explained.Operation = "condition " + t.Conditions[at].String()
		explained.Path = t.Conditions[at].At()
		if a.Code == CodeTooLarge {
			explained.Err = fmt.Errorf("%w: the queries in the conditions exceed the work limit of %d items; narrow them", cause, MaxQueryWork)
		}
	case at >= len(t.Conditions) && at-len(t.Conditions) < len(operations):
		operation := operations[at-len(t.Conditions)]
		explained.Operation, explained.Path, explained.Err = operation.verb(), operation.Path, operation.explainCause(cause)
	}
	return explained
}

// verb names the operation for an error message, without its path.
func (o Operation) verb() string {
	if o.OfWritten() {
		return fmt.Sprintf("%v of the previous operation's item", o.Kind)
	}
	return o.Kind.String()
}

// explainCause adds the operation's details to the cause of its rejection. The operation is valid, so
// only the state that it was applied to can have made it too large.
func (o Operation) explainCause(cause error) error {
	if _, ok := cause.(*LimitError); ok {
		return cause
	}
	switch {
	case o.Kind == OpPersist && errors.Is(cause, ErrRecipeInUse):
		return fmt.Errorf("%w: the entry of a lock or a similar recipe cannot become permanent; delete it instead", ErrWrongKind)
	case errors.Is(cause, ErrRecipeInUse), errors.Is(cause, ErrInArray):
		return cause
	case errors.Is(cause, ErrConflict):
		return fmt.Errorf("%w: an item that the write would remove has a new lifetime, such as a TTL", cause)
	case o.Kind == OpDeclare:
		declare, _ := o.Declare()
		return fmt.Errorf("%w: the path cannot be used for a recipe of kind %q", cause, declare.Kind)
	case o.Kind == OpKeepWhile:
		return fmt.Errorf("%w: the item or its owner %v", cause, truncated(o.Keeper.String()))
	case (o.Kind == OpInsert || o.Kind == OpCreate || o.Kind == OpPut) && errors.Is(cause, ErrWrongKind):
		return fmt.Errorf("%w: an item on the path is a leaf, which would be overwritten; remove it first or use set", cause)
	case o.Kind == OpAdd && errors.Is(cause, tree.ErrTooLarge):
		return fmt.Errorf("%w: adding %v overflows 64 bits", cause, o.Value)
	case o.Kind == OpQuota && errors.Is(cause, tree.ErrTooLarge):
		return fmt.Errorf("%w: the cluster already has the maximum of %d quotas; remove one first", cause, MaxQuotas)
	case o.Kind == OpHoldHistory && errors.Is(cause, tree.ErrTooLarge):
		return fmt.Errorf("%w: the cluster already has the maximum of %d cursors; remove one first", cause, MaxCursors)
	case o.Kind == OpCompactHistory && errors.Is(cause, tree.ErrInvalid):
		return fmt.Errorf("%w: revision %v is in the future", cause, o.Value)
	}
	return cause
}

// ErrWrongKind means that an operation does not apply to the kind of item at its
// path, such as adding a number to a string, or inserting an item below one.
var ErrWrongKind = errors.New("wrong kind of item for this operation")
