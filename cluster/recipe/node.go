package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Node is the subset of [cluster.Node] that the recipes use. Each method must
// behave like the [cluster.Node] method of the same name and be safe for concurrent
// use. A wrapper should embed *cluster.Node or this interface. Recipes read values and write through
// the wrapper, but take leases, owners and declarations from the node behind it.
type Node interface {
	// Apply commits ops atomically.
	Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error)
	// Transact runs an optimistic transaction, and retries it on conflict.
	Transact(ctx context.Context, run func(tx *cluster.Tx) error) (cluster.Result, error)
	// Outcome resolves a write that failed with [cluster.ErrOutcomeUnknown].
	Outcome(ctx context.Context, id cluster.WriteID) (cluster.Result, error)
	// Watch yields the current result of query, then each change to it.
	Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error]
	// Tree returns the local tree without blocking.
	Tree() *tree.Tree
	// Read performs a linearizable read.
	Read(ctx context.Context) (*tree.Tree, error)
	// Done returns a channel that is closed when the node has stopped.
	Done() <-chan struct{}
	// Logger returns the logger for failures that no callback receives.
	Logger() *slog.Logger
	// Internals returns the handle of the wrapped node.
	Internals() cluster.Internals
}

var _ Node = (*cluster.Node)(nil)

const (
	// DefaultTTL is the lease duration used when a recipe's TTL is zero. It is long
	// enough for a lease to survive several Raft elections.
	DefaultTTL = 15 * time.Second
	// MinTTL is the shortest TTL that a recipe accepts. A shorter lease would
	// expire during every Raft election.
	MinTTL = time.Second
)

var (
	// ErrLost reports that a lock, leadership or task is no longer held. Its lease
	// has expired or been removed, or is too close to expiry to rely on.
	ErrLost = errors.New("lease lost")
	// ErrLocked is returned by [Mutex.TryLock] if the lock is held or has waiters.
	ErrLocked = errors.New("already locked")
	// ErrReplaced reports that another instance has called [Members.Join] with the
	// same name and taken over the registration.
	ErrReplaced = errors.New("replaced by another instance with the same name")
)

// validate checks the arguments common to all recipes.
func validate(node Node, path tree.Path) error {
	switch {
	case node == nil:
		return fmt.Errorf("%w: node is nil", cluster.ErrInvalid)
	case len(path) == 0:
		return fmt.Errorf("%w: path is empty", cluster.ErrInvalid)
	}
	return path.Validate()
}

// validateLeased is like validate, but also checks ttl. It returns ttl, or DefaultTTL if ttl is zero.
func validateLeased(node Node, path tree.Path, ttl time.Duration) (time.Duration, error) {
	if ttl = cmp.Or(ttl, DefaultTTL); ttl < MinTTL {
		return 0, fmt.Errorf("%w: ttl %v is below the minimum of %v", cluster.ErrInvalid, ttl, MinTTL)
	}
	return ttl, validate(node, path)
}

// rejected reports whether the state machine rejected a write because of an item's presence, absence or a
// failed condition.
func rejected(err error) bool {
	return errors.Is(err, cluster.ErrExists) || errors.Is(err, cluster.ErrNotFound) ||
		errors.Is(err, cluster.ErrConflict)
}

// transient reports whether a write failed for a reason that says nothing about the write itself. It may
// have been applied.
func transient(err error) bool {
	causes := []error{
		cluster.ErrNoLeader, cluster.ErrBusy, cluster.ErrNotReady, cluster.ErrOutcomeUnknown, context.Canceled, context.DeadlineExceeded,
	}
	return !errors.Is(err, cluster.ErrClosed) && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// unchanged returns the condition that the item at path, or its absence, is still as in t.
func unchanged(t *tree.Tree, path tree.Path) cluster.Condition {
	if _, exists := t.Get(path); exists {
		return cluster.Unmodified(path, t.Revision())
	}
	return cluster.Missing(path)
}

// clockCheck bounds a wait for a wall-clock time. Timers do not notice when that clock jumps.
const clockCheck = time.Minute

// awaitChange blocks until the local item at path is no longer as in seen. If until is not zero, it also
// returns nil at that time, or earlier. Its watch is small however large the item is, so the node never
// refuses it.
func awaitChange(ctx context.Context, node Node, path tree.Path, seen *tree.Tree, until time.Time) error {
	item, _ := seen.Get(path)
	newest, waiting := item.Newest(), ctx // seen must not stay in memory
	if !until.IsZero() {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, min(time.Until(until), clockCheck))
		defer cancel()
	}
	for _, err := range node.Watch(waiting, tree.Subtree(path), cluster.OnlyChanges()) {
		if waiting.Err() != nil {
			return context.Cause(ctx)
		}
		if item, _ := node.Tree().Get(path); err != nil || item.Newest() != newest {
			return err
		}
	}
	return nil
}

// decode stores value in what dst points to. The error wraps cluster.ErrWrongKind.
func decode(value tree.Value, dst any) error {
	if err := value.Decode(dst); err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrWrongKind, err)
	}
	return nil
}

// shouldRetry reports whether *err is transient (ErrNoLeader or ErrBusy, so nothing was written) and the
// caller should retry. It backs off before returning true. If ctx is done by then, it adds the cause to
// *err and returns false.
func shouldRetry(ctx context.Context, ttl time.Duration, err *error) bool {
	if !errors.Is(*err, cluster.ErrNoLeader) && !errors.Is(*err, cluster.ErrBusy) {
		return false
	}
	ctxutil.Sleep(ctx, ttl/RetriesPerTTL)
	if ctx.Err() == nil {
		return true
	}
	*err = fmt.Errorf("%w: %w", *err, context.Cause(ctx))
	return false
}

const (
	// minRetryDelay and maxRetryDelay bound the exponential backoff after a handler fails.
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 10 * time.Second
	// maxReasonBytes bounds the text of an error that is stored in the tree.
	maxReasonBytes = 1024
)

// retry calls a user's handler until it succeeds or ctx is done, and reports each failure before that.
func retry(ctx context.Context, handler func() error, failed func(error)) error {
	for pause := minRetryDelay; ctx.Err() == nil; pause = min(2*pause, maxRetryDelay) {
		began := time.Now()
		err := protect(handler)
		if err == nil {
			return nil
		}
		if time.Since(began) > maxRetryDelay {
			pause = minRetryDelay // a handler that runs for long is not in a loop of failures
		}
		if ctx.Err() == nil {
			failed(err)
			ctxutil.Sleep(ctx, pause)
		}
	}
	return context.Cause(ctx)
}

// wrap prefixes err with the operation and the path. It returns nil if err is nil.
func wrap(op string, path tree.Path, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %v: %w", op, path, err)
}

// protect calls a user's handler once, and converts a panic to an error.
func protect(handler func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	return handler()
}

// reasonOf returns the text of err in a form that the tree accepts. It is empty only for nil.
func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	text := err.Error()
	return cmp.Or(strings.ToValidUTF8(text[:min(len(text), maxReasonBytes)], ""), "failed")
}
