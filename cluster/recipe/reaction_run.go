package recipe

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	// storeChanges and storeWithin bound how many changes are redelivered after a crash.
	storeChanges = 64
	storeWithin  = time.Second
	// storeRevisions bounds the cursor's lag while no change affects the query, and so the history
	// that it holds.
	storeRevisions = 1024
	// progressInterval is the interval of the progress events that advance an idle reaction.
	progressInterval = storeWithin / 10

	// holdRetry is the delay before another attempt to register the cursor, which fails during an upgrade.
	holdRetry = time.Minute
	// holdTimeout bounds an attempt, which delays the handler. Below feature level 3 it would otherwise
	// wait for any unreachable member.
	holdTimeout = time.Second
)

// reactionRun is one period during which this instance is a reaction's active instance.
type reactionRun struct {
	*Reaction
	leadership *Leadership
	react      func(ctx context.Context, change Change) error
	// resumed reports whether the run started from a stored cursor.
	resumed bool
	// done is the revision up to which all changes are handled. stored is the stored cursor.
	done, stored uint64
	// handled counts the changes handled since the cursor was stored, and since is when the first of them
	// arrived.
	handled int
	since   time.Time
	// held reports that the cursor is registered. Until then, nextHold is the time of the next attempt.
	held     bool
	nextHold time.Time
}

// run handles changes until ctx or the leadership ends. It never returns nil.
func (s *reactionRun) run(ctx context.Context) error {
	defer s.leave(ctx) // even if the handler calls runtime.Goexit
	work, stop := mergeContexts(s.leadership.lease.ctx, ctx)
	defer stop()
	work = heldContext{work, s.leadership.lease}
	options, err := s.resume()
	if err != nil {
		return err
	}
	for event, failed := range s.node.Watch(work, s.query, options...) {
		if err = failed; err == nil {
			err = s.process(work, event)
		}
		if err != nil {
			break
		}
	}
	if work.Err() != nil {
		return context.Cause(work)
	}
	return err
}

// resume reads the cursor and returns the watch options. The local tree shows that all earlier instances
// have left the queue, so it includes all their cursor writes. A cursor that is ahead of the tree came
// from another cluster's data and is ignored.
func (s *reactionRun) resume() ([]cluster.WatchOption, error) {
	options := []cluster.WatchOption{cluster.EveryChange(), cluster.Progress(progressInterval)}
	now := s.node.Tree()
	item, ok := now.Get(s.cursor)
	if !ok {
		return options, nil
	}
	if kind := item.Value().Kind(); kind != tree.Int {
		return nil, fmt.Errorf("%w: cursor: expected an integer, got %v", cluster.ErrWrongKind, kind)
	}
	cursor := uint64(item.Value().Int())
	if cursor > now.Revision() {
		return options, nil
	}
	s.resumed, s.done, s.stored = true, cursor, cursor
	return append(options, cluster.Since(cursor)), nil
}

// process passes an event to the handler, unless the event only reports progress, and stores the cursor when
// that is due.
func (s *reactionRun) process(ctx context.Context, event cluster.Event) error {
	s.hold(ctx)
	whole := event.Reset || event.Synced && !s.resumed
	if whole || !event.Synced && !event.Progress {
		if s.handled == 0 {
			s.since = time.Now()
		}
		change := Change{event, s.leadership, s.query.Path()}
		react := func() error {
			defer s.leadership.lease.verify()
			return s.react(ctx, change)
		}
		if err := retry(ctx, react, func(err error) { s.failed(change, err) }); err != nil {
			return err
		}
		s.handled++
	}
	s.done = event.Revision
	late := s.handled > 0 && time.Since(s.since) >= storeWithin
	if whole || late || s.handled >= storeChanges || s.done-s.stored >= storeRevisions {
		return s.store(ctx)
	}
	return nil
}

// store writes the cursor, unless another instance has taken over.
func (s *reactionRun) store(ctx context.Context) error {
	move := s.move().If(s.leadership.Condition())
	_, err := s.node.Apply(ctx, move)
	for shouldRetry(ctx, s.leadership.lease.ttl, &err) {
		_, err = s.node.Apply(ctx, move)
	}
	if rejected(err) {
		s.leadership.lease.lose(err)
	}
	if err == nil {
		s.stored, s.handled = s.done, 0
		s.hold(ctx)
	}
	return err
}

// hold makes the nodes retain the history after the cursor, once that is stored. The reaction
// works without it, within the limits of the history, so a failure is only retried.
func (s *reactionRun) hold(ctx context.Context) {
	if _, stored := s.node.Tree().Get(s.cursor); s.held || !stored || time.Now().Before(s.nextHold) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	_, err := s.node.Apply(ctx, cluster.HoldHistory(s.cursor))
	s.held, s.nextHold = err == nil, time.Now().Add(holdRetry)
}

func (s *reactionRun) move() cluster.Op { return cluster.Set(s.cursor, s.done) }

// leave hands over to the next instance. It stores the cursor atomically with the resignation.
func (s *reactionRun) leave(ctx context.Context) {
	var ops []cluster.Op
	if s.done > s.stored {
		ops = append(ops, s.move())
	}
	s.leadership.lease.leave(ctx, "resign", ops...)
}
