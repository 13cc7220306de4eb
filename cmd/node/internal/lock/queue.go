package lock

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/tree"
)

const (
	// removeTimeout bounds the first attempt to remove a queue entry. A healthy node responds sooner.
	removeTimeout = 2 * time.Second
	// retryDelay is the delay before a failed request is retried.
	retryDelay = 200 * time.Millisecond
)

var (
	// errWaitTimeout reports that --wait has elapsed.
	errWaitTimeout = errors.New("not acquired within --wait")
	// errEntryGone reports that the queue entry no longer exists.
	errEntryGone = errors.New("its queue entry is gone: the lease expired or the entry was removed")
)

// lockQueue is the wait queue of a lock, in the format of cluster/recipe. The holder and each waiter
// own a leased child of path, and the oldest child holds the lock. Keys are unique, so an insert
// can be retried on any node without creating a second entry.
type lockQueue struct {
	nodes *client.Client
	path  tree.Path
	ttl   time.Duration
	// holder is the human-readable value of this process's entry.
	holder string
	// note prints a one-line message for the user.
	note func(format string, args ...any)
}

// acquire joins the queue and waits until it holds the lock, ctx is done, or a nonzero deadline
// passes. If the entry is lost meanwhile, it rejoins at the end of the queue.
func (l *lockQueue) acquire(ctx context.Context, deadline time.Time) (*queueEntry, error) {
	for {
		p, lost, err := l.acquireOnce(ctx, deadline)
		switch {
		case err == nil:
			return p, nil
		case ctx.Err() != nil:
			return nil, fmt.Errorf("lock %s: interrupted while waiting: %w", l.path, context.Cause(ctx))
		case lost == nil || errors.Is(err, errWaitTimeout):
			return nil, fmt.Errorf("lock %s: %w", l.path, err)
		}
		l.note("lock %s: lost the queue entry, rejoining at the end of the queue: %w", l.path, lost)
	}
}

// acquireOnce joins the queue once and waits for the lock. If the entry is lost, lost is the cause.
func (l *lockQueue) acquireOnce(ctx context.Context, deadline time.Time) (p *queueEntry, lost, err error) {
	if p, err = l.join(ctx); errors.Is(err, errEntryGone) {
		return nil, err, err
	}
	if err != nil {
		return nil, nil, err
	}
	if err = l.await(ctx, p, deadline); err != nil {
		lost = p.lost()
		l.leave(p)
	}
	return p, lost, err
}

// leave removes p from the queue, and reports a failure to the user.
func (l *lockQueue) leave(p *queueEntry) {
	if err := p.release(); err != nil && !errors.Is(err, errEntryGone) {
		l.note("lock %s: could not remove the queue entry, which expires within %v: %w", l.path, l.ttl, err)
	}
}

// join appends an entry to the queue and starts refreshing its lease. After a failure, any entry
// that was created expires within one TTL.
func (l *lockQueue) join(ctx context.Context) (*queueEntry, error) {
	path := l.path.Child(rand.Text())
	sent := time.Now()
	token, err := l.insert(ctx, path)
	if err != nil {
		if !isNotApplied(err) {
			l.withdraw(path)
		}
		return nil, err
	}
	return newQueueEntry(l.nodes, path, token, l.ttl, sent), nil
}

// insert creates the entry and returns its fencing token. It retries after an unknown outcome. The
// key is unique to this call, so an existing item must come from an earlier attempt.
func (l *lockQueue) insert(ctx context.Context, path tree.Path) (token uint64, err error) {
	deadline := time.Now().Add(l.nodes.Timeout())
	for {
		token, err = l.insertOnce(ctx, path, time.Until(deadline))
		if !isIndeterminate(err) || time.Until(deadline) < retryDelay || proc.Sleep(ctx, retryDelay) != nil {
			return token, err
		}
	}
}

func (l *lockQueue) insertOnce(ctx context.Context, path tree.Path, budget time.Duration) (token uint64, err error) {
	token, err = l.nodes.WithTimeout(budget).Insert(ctx, path, strings.ToValidUTF8(l.holder, "\ufffd"), client.TTL(l.ttl), client.DeleteEmptyParent(), client.Idempotent())
	if errors.Is(err, client.ErrExists) {
		return l.tokenOf(ctx, path)
	}
	return token, err
}

// tokenOf returns the fencing token of an entry that existed a moment ago.
func (l *lockQueue) tokenOf(ctx context.Context, path tree.Path) (uint64, error) {
	entries, err := l.list(ctx, client.Linearizable())
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return 0, err
	}
	if n := indexOf(entries, path); n >= 0 {
		return entries[n].Created, nil
	}
	return 0, errEntryGone
}

// withdraw makes a best-effort attempt to remove an entry that may have been created.
func (l *lockQueue) withdraw(path tree.Path) {
	_, _ = l.nodes.WithTimeout(min(removeTimeout, l.nodes.Timeout())).Remove(context.Background(), path, client.Idempotent())
}

// listedEntry is a queue entry as the HTTP API lists it.
type listedEntry struct {
	api.Entry
	// holder is the entry's value for display, or its key if the value is not a string.
	holder string
}

// list returns the queue entries, oldest first.
func (l *lockQueue) list(ctx context.Context, consistency client.Option) ([]listedEntry, error) {
	item, err := l.nodes.Get(ctx, l.path, consistency, client.WithChildren())
	if err != nil {
		return nil, err
	}
	var values map[string]json.RawMessage
	_ = item.Decode(&values) // only used for display
	entries := make([]listedEntry, len(item.Children))
	for n, child := range item.Children {
		entries[n] = listedEntry{child, child.Key}
		_ = json.Unmarshal(values[child.Key], &entries[n].holder)
	}
	slices.SortFunc(entries, func(a, b listedEntry) int { return cmp.Compare(a.Created, b.Created) })
	return entries, nil
}

// indexOf returns the position of the entry at path, or -1.
func indexOf(entries []listedEntry, path tree.Path) int {
	return slices.IndexFunc(entries, func(s listedEntry) bool { return s.Key == path[len(path)-1] })
}

// await waits until p is first in the queue. It watches only its immediate predecessor, so a
// release wakes one waiter.
func (l *lockQueue) await(ctx context.Context, p *queueEntry, deadline time.Time) error {
	ctx, stop := merge(ctx, p.Context())
	defer stop()
	waiting := ctx
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		waiting, cancel = context.WithDeadlineCause(ctx, deadline, errWaitTimeout)
		defer cancel()
	}
	for revision := p.token; ; {
		before, err := l.entriesAhead(ctx, waiting, p, revision)
		if err != nil {
			return err
		}
		if len(before) == 0 {
			return p.lost()
		}
		revision, err = l.awaitDeletion(waiting, p, l.path.Child(before[len(before)-1].Key), revision)
		if errors.Is(err, errWaitTimeout) {
			return notAcquired(before)
		}
		if err != nil {
			return err
		}
	}
}

// notAcquired returns the error for a wait that timed out behind the given entries.
func notAcquired(before []listedEntry) error {
	more := ""
	if others := len(before) - 1; others > 0 {
		more = fmt.Sprintf(", with %d more waiting ahead", others)
	}
	return &cli.HintedError{Err: fmt.Errorf("%w: held by %s%s", errWaitTimeout, before[0].holder, more), Hint: "try again, or increase --wait", Code: ExitNotAcquired}
}

// entriesAhead returns the entries ahead of p, as of revision or later. It tries at least once, and
// retries until waiting is done.
func (l *lockQueue) entriesAhead(ctx, waiting context.Context, p *queueEntry, revision uint64) ([]listedEntry, error) {
	for {
		entries, err := l.list(ctx, client.AtRevision(revision))
		if errors.Is(err, client.ErrNotFound) {
			p.End(errEntryGone)
		}
		if err == nil {
			n := indexOf(entries, p.path)
			if n >= 0 && entries[n].Created == p.token {
				return entries[:n], nil
			}
			p.End(errEntryGone)
		}
		if client.IsDefinitive(err) || proc.Sleep(waiting, retryDelay) != nil {
			return nil, cmp.Or(context.Cause(ctx), err)
		}
	}
}

// awaitDeletion waits for the deletion of the entry at path, which existed at revision. It returns a
// revision at which the entry is gone.
func (l *lockQueue) awaitDeletion(ctx context.Context, p *queueEntry, path tree.Path, revision uint64) (uint64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.setPredecessor(&predecessor{path: path, gone: func(revision uint64) { cancel(&deletedError{revision}) }})
	defer p.setPredecessor(nil)
	for ctx.Err() == nil {
		for event, err := range l.nodes.Watch(ctx, path, client.Since(revision)) {
			if err == nil && !event.Exists {
				return event.Revision, nil
			}
			if client.IsDefinitive(err) {
				return 0, err
			}
		}
		_ = proc.Sleep(ctx, retryDelay)
	}
	if seen, ok := errors.AsType[*deletedError](context.Cause(ctx)); ok {
		return seen.revision, nil
	}
	return 0, context.Cause(ctx)
}

// deletedError is the cause that cancels the watch when a lease refresh detects the deletion first.
type deletedError struct{ revision uint64 }

func (g *deletedError) Error() string { return fmt.Sprintf("gone by revision %d", g.revision) }

// isIndeterminate reports whether a failed request may have taken effect: the response was lost, or the
// node does not know the outcome.
func isIndeterminate(err error) bool {
	return errors.Is(err, client.ErrResponseLost) || errors.Is(err, client.ErrOutcomeUnknown)
}

// isNotApplied reports whether a failed request certainly had no effect and never will.
func isNotApplied(err error) bool {
	return client.IsDefinitive(err) && !errors.Is(err, client.ErrOutcomeUnknown)
}

// merge returns a context that is canceled with the cause of whichever parent is done first.
func merge(ctx, other context.Context) (context.Context, context.CancelFunc) {
	merged, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return merged, func() {
		stop()
		cancel(nil)
	}
}
