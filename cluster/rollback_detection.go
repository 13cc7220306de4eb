package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/fsm"
)

// A cluster whose members all restart from older copies of their disks keeps its identity, and issues
// revisions a second time. Only a client that has seen the lost ones can notice. The time of a change is
// the same on all replicas and never decreases, so a revision that was created later than a state which
// included it has been issued again. A lagging node cannot meet that condition.

// Position is the place of an event in the cluster's history. Unlike a revision alone, it is not
// mistaken for the same revision of a history that was rolled back. See [SincePosition].
type Position struct {
	// Revision is the revision of the event.
	Revision uint64
	// Time is that of the node's latest change when the event was delivered, in microseconds since
	// the Unix epoch. It is 0 if unknown.
	Time int64
}

// Position returns the position from which [SincePosition] resumes after e. It may be stored, and is
// valid on all nodes.
func (e Event) Position() Position { return Position{e.Revision, e.time} }

// SincePosition is like [Since], but also detects a rollback after which the cluster has reached
// p.Revision again. The first event then has RolledBack and Reset set. The detection requires that the
// leader's clock was not set back to before p.Time, and that the history of the revision is available. Without that
// history, a watch gets a plain reset. With [EndWhenSlow], the watch ends with [ErrSlow] instead of either event.
//
// A running gstate watch, a watch of the Go client and an EventSource detect a rollback in the same way. A CouchDB feed
// starts over, and a mirror stops with [ErrWrongIdentity]. Without the history, the feed continues, and the mirror may
// load the current state. [Node.ReadAt] and a plain revision over HTTP time out while the cluster is below the
// revision, and detect nothing once the cluster has reached it again.
func SincePosition(p Position) WatchOption {
	return func(o *watchOptions) { o.resume, o.since, o.sinceTime = true, p.Revision, p.Time }
}

// futureWait is how long Since waits for a revision that the cluster has not issued. A caller may name
// the revision of a write that is still in flight.
const futureWait = 5 * time.Second

var errRolledBack = errors.New("the cluster's history was rolled back")

// checkSince waits until the watch can begin, and reports whether the cluster has lost the revision of Since.
func (w *watchLoop) checkSince(ctx context.Context) (rolledBack bool, err error) {
	if reached, err := w.awaitSince(ctx); !reached {
		return err == nil, err
	}
	return w.node.reissued(ctx, w.options.since, w.options.sinceTime)
}

// awaitSince waits until this node has reached the revision of Since. It returns false if a linearizable
// read shows that the cluster has not.
func (w *watchLoop) awaitSince(ctx context.Context) (bool, error) {
	reached := func(s fsm.State) bool { return s.Tree.Revision() >= w.options.since }
	wait := futureWait
	if w.options.sinceTime != 0 {
		wait = 0 // the revision is known to have been issued
	}
	for ; !reached(w.node.applied.State()); wait = futureWait {
		local, cancel := context.WithTimeout(ctx, wait)
		_, err := w.node.applied.Await(local, reached)
		if cancel(); err == nil {
			break
		}
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return false, fmt.Errorf("waiting for revision %d: %w", w.options.since, err)
		}
		read, cancel := context.WithTimeout(ctx, futureWait)
		latest, err := w.node.Read(read)
		if cancel(); err == nil {
			return latest.Revision() >= w.options.since, nil
		}
	}
	return true, nil
}

// reissued reports whether revision, which this node has reached, was created after the time seen. It
// returns false if the history no longer has that information.
func (n *Node) reissued(ctx context.Context, revision uint64, seen int64) (bool, error) {
	switch state := n.applied.State(); {
	case revision == 0 || seen == 0 || state.Time <= seen:
		return false, nil
	case state.Tree.Revision() == revision:
		return true, nil
	}
	ctx, session := n.history.Begin(ctx)
	defer session.End()
	// The next change is retained whenever a watch can resume, unless its revision was skipped.
	change, err := session.ChangeAt(ctx, revision+1)
	if !errors.Is(err, ErrCompacted) {
		return err == nil && change.Previous > seen, err
	}
	if change, err = session.ChangeAt(ctx, revision); errors.Is(err, ErrCompacted) {
		return false, nil
	}
	return err == nil && change.Time > seen, err
}

// explainUnreached adds to the error of a wait for revision that the whole cluster has not reached it, if
// a quorum has confirmed that since the wait began.
func (n *Node) explainUnreached(err error, revision uint64, began time.Time) error {
	if state, ok := n.reads.Recent(time.Since(began)); ok && state.Tree.Revision() < revision {
		return fmt.Errorf("%w: the cluster is only at revision %d; if it has issued revision %d before, its history was rolled back", err, state.Tree.Revision(), revision)
	}
	return err
}
