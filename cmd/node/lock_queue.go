package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/tree"
)

// withdrawTime bounds the removal of a queue entry that may have been created. A healthy node
// responds sooner, and otherwise the lease expires.
const withdrawTime = 2 * time.Second

// deleteEmptyParent is the parameter that makes the cluster delete the lock's item
// with its last queue entry.
const deleteEmptyParent = "delete-empty-parent"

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
	nodes *client
	path  tree.Path
	ttl   time.Duration
	// who is the human-readable value of this process's entry.
	who string
	// note prints a one-line message for the user.
	note func(format string, args ...any)
}

// acquire joins the queue and waits until it holds the lock, ctx is done, or a nonzero deadline
// passes. If the entry is lost meanwhile, enter rejoins at the end of the queue.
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

// leave leaves the queue.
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
	deadline := time.Now().Add(l.nodes.timeout)
	for {
		token, err = l.insertOnce(ctx, path, time.Until(deadline))
		if !isIndeterminate(err) || time.Until(deadline) < streamPause || pause(ctx, streamPause) != nil {
			return token, err
		}
	}
}

func (l *lockQueue) insertOnce(ctx context.Context, path tree.Path, budget time.Duration) (token uint64, err error) {
	target, err := statePath(path)
	if err != nil {
		return 0, err
	}
	value, err := json.Marshal(l.who)
	if err != nil {
		return 0, err
	}
	// The write field is left unset, so that the request may be sent to several nodes.
	insert := request{method: http.MethodPost, path: target, query: withParameter(nil, "ttl", l.ttl.String()), body: value}
	insert.query.Set(deleteEmptyParent, "true")
	body, err := l.nodes.withCallTimeout(budget).call(ctx, insert)
	if isUnknownParameter(err, deleteEmptyParent) {
		insert.query.Del(deleteEmptyParent)
		body, err = l.nodes.withCallTimeout(budget).call(ctx, insert)
	}
	if hasErrorCode(err, "exists") {
		return l.tokenOf(ctx, path)
	}
	if err != nil {
		return 0, err
	}
	answer, err := parseResponse(body)
	return answer.Revision, err
}

// tokenOf returns the fencing token of an entry that existed a moment ago.
func (l *lockQueue) tokenOf(ctx context.Context, path tree.Path) (uint64, error) {
	places, err := l.list(ctx, url.Values{"read": {readLinearizable}})
	if err != nil && !hasErrorCode(err, "not_found") {
		return 0, err
	}
	if n := indexOf(places, path); n >= 0 {
		return places[n].Created, nil
	}
	return 0, errEntryGone
}

// withdraw makes a best-effort attempt to remove an entry that may have been created.
func (l *lockQueue) withdraw(path tree.Path) {
	target, err := statePath(path)
	if err != nil {
		return
	}
	_, _ = l.nodes.withCallTimeout(min(withdrawTime, l.nodes.timeout)).
		call(context.Background(), request{method: http.MethodDelete, path: target})
}

// listedEntry is a queue entry as the HTTP API lists it.
type listedEntry struct {
	Key     string `json:"key"`
	Created uint64 `json:"created"`
	// who is the entry's value for display, or its key if the value is not a string.
	who string
}

// list returns the queue entries, oldest first. parameters set the consistency of the read.
func (l *lockQueue) list(ctx context.Context, parameters url.Values) ([]listedEntry, error) {
	target, err := statePath(l.path)
	if err != nil {
		return nil, err
	}
	get := request{method: http.MethodGet, path: target, query: withParameter(parameters, "children", "true")}
	body, err := l.nodes.withCallTimeout(l.nodes.timeout).call(ctx, get)
	if err != nil {
		return nil, err
	}
	var listed struct {
		Value    json.RawMessage `json:"value"`
		Children []listedEntry   `json:"children"`
	}
	if err := json.Unmarshal(body, &listed); err != nil {
		return nil, fmt.Errorf("cannot decode the response: %w", err)
	}
	var values map[string]json.RawMessage
	_ = json.Unmarshal(listed.Value, &values) // only used for display
	for n, s := range listed.Children {
		if json.Unmarshal(values[s.Key], &listed.Children[n].who) != nil {
			listed.Children[n].who = s.Key
		}
	}
	slices.SortFunc(listed.Children, func(a, b listedEntry) int { return cmp.Compare(a.Created, b.Created) })
	return listed.Children, nil
}

// indexOf returns the position of the entry at path, or -1.
func indexOf(places []listedEntry, path tree.Path) int {
	return slices.IndexFunc(places, func(s listedEntry) bool { return s.Key == path[len(path)-1] })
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
	return &hintedError{fmt.Errorf("%w: held by %s%s", errWaitTimeout, before[0].who, more), "try again, or increase --wait", exitNotAcquired}
}

// entriesAhead returns the entries ahead of p, as of revision or later. It tries at least once, and
// retries until waiting is done.
func (l *lockQueue) entriesAhead(ctx, waiting context.Context, p *queueEntry, revision uint64) ([]listedEntry, error) {
	since := url.Values{"revision": {strconv.FormatUint(revision, 10)}}
	for {
		places, err := l.list(ctx, since)
		if hasErrorCode(err, "not_found") {
			p.End(errEntryGone)
		}
		if err == nil {
			n := indexOf(places, p.path)
			if n >= 0 && places[n].Created == p.token {
				return places[:n], nil
			}
			p.End(errEntryGone)
		}
		if isDefinitive(err) || pause(waiting, streamPause) != nil {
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
	query := url.Values{"path": {path.String()}, requireLeader: {"true"}}
	bases := l.nodes.order()
	for n := 0; ctx.Err() == nil; n++ {
		for event, err := range l.nodes.stream(ctx, bases[n%len(bases)], query, &revision) {
			if err == nil && !event.found() {
				return event.Revision, nil
			}
			if isDefinitive(err) {
				return 0, err
			}
		}
		_ = pause(ctx, streamPause)
	}
	if seen, ok := errors.AsType[*deletedError](context.Cause(ctx)); ok {
		return seen.revision, nil
	}
	return 0, context.Cause(ctx)
}

// deletedError is the cause that cancels the watch when a lease refresh detects the deletion first.
type deletedError struct{ revision uint64 }

func (g *deletedError) Error() string { return fmt.Sprintf("gone by revision %d", g.revision) }

// hasErrorCode reports whether err is an error response with the given code.
func hasErrorCode(err error, code string) bool {
	rejection, ok := errors.AsType[*problem](err)
	return ok && rejection.Code == code
}

// isIndeterminate reports whether a failed request may have taken effect: the response was lost, or the
// node does not know the outcome.
func isIndeterminate(err error) bool {
	_, lost := errors.AsType[*lostError](err)
	return lost || hasErrorCode(err, "outcome_unknown")
}

// isNotApplied reports whether a failed request certainly had no effect and never will.
func isNotApplied(err error) bool { return isDefinitive(err) && !hasErrorCode(err, "outcome_unknown") }

// merge returns a context that is canceled with the cause of whichever parent is done first.
func merge(ctx, other context.Context) (context.Context, context.CancelFunc) {
	merged, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return merged, func() {
		stop()
		cancel(nil)
	}
}
