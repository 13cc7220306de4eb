package recipe

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// ReactionConfig configures a [Reaction]. A zero field takes its default.
type ReactionConfig struct {
	// TTL is the lease of the active instance, and so roughly the failover time
	// after a crash. It must be at least [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Failed is called before each retry with the handler's error, or with an error
	// that holds its panic and stack trace. The default logs to [cluster.Node.Logger].
	Failed func(change Change, err error)
}

// Reaction calls a handler for each change to a query's result, in order and at
// least once. Of all instances that call [Reaction.OnLeader], one is active at a
// time. Its progress is stored in the tree as a cursor, from which the next
// instance resumes. A Reaction is safe for concurrent use.
//
// The cursor makes every node retain the later changes, even while no instance runs the reaction. Changes are lost,
// and the handler gets one event with Reset instead, only in these cases:
//
//   - The reaction has had no instance for [cluster.Config].ReactionHold, by default a week. An instance counts
//     for as long as it has its lease, however slow its handler is and however often that fails.
//   - The changes after the cursor exceed the history's hard limit. All changes to the tree count, not only those
//     that the query reads.
//   - The nodes dropped the history because they were short of disk space, or the history was cut off for another
//     reason; see docs/history.md.
//   - The cluster already had the maximum number of cursors, so that the history's ordinary age and size limits
//     applied.
//
// While no change affects the query, the cursor still advances every 1,024 revisions, and at least every 15
// minutes. If your writes are large, set [cluster.Config.HistoryBytes] high enough for 1,024 of them.
type Reaction struct {
	node     Node
	path     tree.Path
	query    tree.Query
	election *Election
	cursor   tree.Path
	failed   func(Change, error)
}

// NewReaction returns the reaction to query stored at path, which must not be used
// for anything else. All instances must pass the same query.
//
// NewReaction does not contact the cluster. It returns an error if query reads path
// or anything below it, node is nil, path is empty or invalid, or cfg.TTL is below
// [MinTTL].
func NewReaction(node Node, path tree.Path, query tree.Query, cfg ReactionConfig) (*Reaction, error) {
	election, err := NewElection(node, path.Child("line"), cfg.TTL)
	if err == nil {
		err = validate(node, path)
	}
	if err == nil && reads(query, path) {
		err = fmt.Errorf("%w: query %v reads the reaction's own path; store the reaction elsewhere", cluster.ErrInvalid, query)
	}
	if err != nil {
		return nil, wrap("new reaction", path, err)
	}
	election.queue.recipe = declaration(path, KindReaction, cluster.ClassProgress, acceptsReaction)
	r := &Reaction{
		node: node, path: slices.Clone(path), query: query, election: election,
		cursor: path.Child("cursor"), failed: cfg.Failed,
	}
	if r.failed == nil {
		r.failed = func(c Change, err error) {
			logFailure(node, "reaction failed", r.path, err, "revision", c.Revision)
		}
	}
	return r, nil
}

// acceptsReaction implements cluster.Recipe.Accepts.
func acceptsReaction(e cluster.Existing) bool {
	cursor, _ := e.Item.Child("cursor")
	return cursor.Kind() == tree.Int || lineLayout.acceptsAs(KindReaction)(e)
}

// reads reports whether query reads path or anything below it.
func reads(query tree.Query, path tree.Path) (affected bool) {
	edit := tree.New().Edit()
	_ = edit.Set(path, tree.StringValue("before"))
	edit = edit.Tree().Edit() // a tree in which all ancestors of path exist
	tree.Internals.KeepJournal(edit)
	_ = edit.Set(path, tree.StringValue("after"))
	var matcher tree.Matcher[bool]
	matcher.Add(query.Result(tree.New()), true)
	for _, write := range tree.Internals.Journal(edit) {
		matcher.Concerned(write, func(bool) { affected = true })
	}
	return affected
}

// OnLeader blocks until this instance is the active one, then calls react for each
// change after the cursor, one at a time and in order. If the instance loses its
// lease, or its node has no memory for the watch, OnLeader waits to become active again. It always returns an error: the
// cause of ctx, [cluster.ErrClosed], or a failure such as [cluster.ErrWrongKind]
// when the reaction's path holds other data. When ctx is done, the next instance
// takes over as soon as react has returned.
//
// If there is no cursor yet, the first event has Synced set and holds the current
// result. The cursor makes the nodes retain the changes after it, up to the hard limit
// of [cluster.HoldHistory]. If they are lost nevertheless, an event has Reset set and
// holds the current result. Remove the reaction's path when you retire it, to release
// the history at once.
//
// Delivery is at least once. The cursor is stored after 64 changes or 1 s,
// whichever comes first, and on handover. After a crash, the changes since then are
// delivered again, so react must be idempotent. One way is to store the highest
// Revision handled along with its effects.
//
// react's context is canceled when ctx is done or the instance loses its lease, as described
// at [Held.Context], and react must then return promptly. Fence its writes with
// [Change.Condition] or [Change.Token].
//
// If react returns an error or panics, it is called again with the same change
// after a delay that doubles from 100 ms to 10 s. Later changes wait until it
// succeeds. To skip a change, return nil.
func (r *Reaction) OnLeader(ctx context.Context, react func(ctx context.Context, change Change) error) error {
	for {
		leadership, err := r.election.Campaign(ctx, true)
		if err != nil {
			return err
		}
		s := &reactionRun{Reaction: r, leadership: leadership, react: react, storedAt: time.Now()}
		err = s.run(ctx)
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		} else if errors.Is(err, ErrLost) || shouldRetry(ctx, r.election.queue.ttl, &err) {
			continue
		}
		return wrap("react", r.path, err)
	}
}

// Change is the event passed to a [Reaction]'s handler. Normally it describes one
// change to the query's result, with that change's own Revision. If Synced or Reset
// is set, it holds the whole result at Revision instead, and the handler must
// reconcile against it.
type Change struct {
	cluster.Event
	leadership *Leadership
}

// Token returns the active instance's fencing token. It stays the same until the
// instance loses its lease or stops, and is greater than that of every previously
// active instance.
func (c Change) Token() uint64 { return c.leadership.Token() }

// Condition returns a write condition that is true while this instance is the
// active one. Afterwards, a write with the condition fails with [ErrLost]; see
// [Held.Condition].
func (c Change) Condition() cluster.Condition { return c.leadership.Condition() }

// Children yields the key and the whole old and new value of each child of the query's
// result that was added, changed or deleted, as [cluster.Event.Children] does. If no earlier
// result is known, as in a reaction's first event, it yields every child as added.
func (c Change) Children() iter.Seq2[string, tree.Delta] { return c.Event.Children() }

const (
	// storeChanges and storeWithin bound how many changes are redelivered after a crash.
	storeChanges = 64
	storeWithin  = time.Second
	// storeRevisions and storeIdle bound the cursor's lag while no change affects the query, and so the history
	// that it holds. Without storeIdle, a quiet cluster would keep its removed values beyond HistoryAge.
	storeRevisions = 1024
	storeIdle      = 15 * time.Minute
	// progressInterval is the interval of the progress events that advance an idle reaction.
	progressInterval = storeWithin / 10

	// holdRetry is the delay before another attempt to register the cursor.
	holdRetry = time.Minute
	// holdTimeout bounds an attempt, which delays the handler.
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
	// storedAt is when this run began or last stored the cursor.
	storedAt time.Time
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
	work, stop := ctxutil.Merge(s.leadership.lease.ctx, ctx)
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
		change := Change{event, s.leadership}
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
	lags := s.done-s.stored >= storeRevisions || s.done > s.stored && time.Since(s.storedAt) >= storeIdle
	if whole || late || lags || s.handled >= storeChanges {
		return s.store(ctx)
	}
	return nil
}

// store writes the cursor, unless another instance has taken over.
func (s *reactionRun) store(ctx context.Context) error {
	move := s.move().If(s.leadership.Condition())
	_, err := s.node.Apply(ctx, move, s.leadership.lease.consume())
	for shouldRetry(ctx, s.leadership.lease.ttl, &err) {
		_, err = s.node.Apply(ctx, move, s.leadership.lease.consume())
	}
	if rejected(err) {
		s.leadership.lease.lose(err)
	}
	if err == nil {
		s.stored, s.storedAt, s.handled = s.done, time.Now(), 0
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
		ops = append(ops, s.move(), s.leadership.lease.consume())
	}
	s.leadership.lease.leave(ctx, "resign", ops...)
}
