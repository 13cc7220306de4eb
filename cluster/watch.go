package cluster

import (
	"context"
	"iter"
	"time"

	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Event is one result of a watched query; see [Node.Watch].
type Event struct {
	// Revision is a revision at which the query has this result. It increases with
	// each change and never decreases, except with RolledBack. A progress event, or the Synced event of a
	// watch with Since, may repeat it.
	Revision uint64
	// Value is the query's whole result, if Exists is true. It is null with
	// OnlyChanges. A large object of a tree.Subtree query, or a long result of a filter,
	// order, page or pattern, is built only when its members or elements are first read,
	// which may be at any later time.
	Value tree.Value
	// Exists reports whether the query has a result.
	Exists bool
	// Reasons lists the causes of the changes since the previous event, not counting
	// progress events. It is empty in the first event and when Reset is set. If an event of [Node.Watch] covers
	// several revisions, it lists the causes of all their writes to the queried items, also to those that a filter rejects.
	Reasons Reasons
	// Expelled lists the items that were deleted automatically since the previous
	// event, in order of deletion. It covers the items at, below or above the query's
	// path that were in the result or had a descendant there, and those whose deletion
	// changed the result. It may omit any other item, such as one that a filter rejects.
	// It has at most the last 4,096. Without EveryChange, it omits deletions from before
	// the watch started and within an installed snapshot, and may omit an item that was
	// in a page only between two events, or that had left the result before its deletion.
	Expelled []Expelled
	// Synced is set once per watch, when the watch has caught up with the state at
	// its start. That is the first event, even if the result is empty, or with Since
	// the event that ends the replay.
	Synced bool
	// Reset reports that changes may have been missed, because they are no longer in
	// the history. The event has the current result.
	Reset bool
	// RolledBack reports that the cluster does not have the revision from which the watch
	// resumed, as when all members have restarted from older copies of their disks. Reset is
	// set too, and Revision may be lower than that revision.
	RolledBack bool
	// Progress marks a progress notification, requested by the Progress option: the
	// result has not changed up to Revision.
	Progress bool

	result, before *tree.Result
	// filter hides the other entries of result and before in an event of WatchWhere, and is nil in any other.
	filter *entryFilter
	// quietUntil is a revision after which all changes that the event reports were made.
	quietUntil uint64
	// ofView marks an event for the reducer of a View, whose Changes are always child by child.
	ofView bool
	// time is Position.Time.
	time int64
}

// Changes returns the differences from the previous event's result, in the form of
// [tree.Result.Deltas]. The first event of a watch with [Since] is compared with
// the result at that revision. The first event of any other watch has no changes.
//
// If the whole result appears, vanishes or changes its kind, as when the first child is written
// to a path that did not exist, a watch has one Delta at the query's path. The same holds for
// every change while the query follows links. Use [Event.Children] to get the children in all cases.
// The reducer of a view does get such a result child by child; see [NewView].
func (e Event) Changes() []tree.Delta {
	switch {
	case e.ofView:
		return tree.Internals.DeltasByChild(e.result, e.before)
	case e.before == nil:
		return nil
	}
	current, previous := e.differing()
	return current.Deltas(previous)
}

// Children yields the key and the whole old and new value of each child of the query's
// result that was added, changed or deleted, in key order. Unlike [Event.Changes], it
// reports the first and the last child like any other, and a change deep inside a child as a
// change of that child. A result that is missing or a leaf has no children.
//
// If no earlier result is known, Children yields every child as added. That is so in the first
// event of a watch, unless [Since] could resume it. If that event has Reset set, discard
// what you kept from an earlier watch.
//
// The Delta's Path is the absolute path of the child's item. With a pattern, the key is the text of the
// item's path relative to the query's. If the result is a list, the keys are positions, so an insertion changes all
// later children, and Path belongs to the new value if there is one. Make the query keyed to get the items' keys.
//
// Children works with [OnlyChanges]. It takes time proportional to the children that it yields, unless the
// query is not incremental; see [tree.Result].
func (e Event) Children() iter.Seq2[string, tree.Delta] {
	return func(yield func(string, tree.Delta) bool) {
		current, previous := e.differing()
		for child := range tree.DiffChildren(previous, current) {
			if !yield(child.Key, child.Delta()) {
				return
			}
		}
	}
}

// Reads returns the roots of the subtrees that this event and the previous one were
// computed from: the query's own path, the paths that it reads through "#", and the
// targets of the links that it follows. Use it to authorize delivering the event
// to a client. If the query follows links, the paths can differ for each event; see
// also [GuardLinks].
func (e Event) Reads() []tree.Path {
	var reads []tree.Path
	for _, result := range []*tree.Result{e.result, e.before} {
		if result != nil {
			reads = append(reads, tree.Internals.ResultReads(result)...)
		}
	}
	return reads
}

// Results returns the result of this event, and the result that [Event.Changes]
// compares it with, or nil. With [OnlyChanges], use them to read or stream a large
// result without building its value.
//
// Only the content of a result is guaranteed. The revisions of its items may be those
// of another tree with an equal result, even a later one. Use Event.Revision instead.
func (e Event) Results() (current, previous *tree.Result) {
	return e.filter.only(e.result, nil), e.filter.only(e.before, nil)
}

// value returns the whole result, even with OnlyChanges.
func (e Event) value() tree.Value {
	value, _ := e.filter.only(e.result, nil).Value()
	return value
}

// Reasons is a set of [Reason] values: the causes of a change.
type Reasons = fsm.Reasons

// WatchOption configures [Node.Watch], [Ref.Watch] or [Map.Watch].
type WatchOption func(*watchOptions)

// watchOptions holds the settings made by WatchOption values.
type watchOptions struct {
	every, endWhenSlow bool
	onlyChanges        bool
	requireLeader      bool
	resume             bool
	since              uint64
	sinceTime          int64
	progress           time.Duration
	guard              func(reads []tree.Path) error
	pastGuard          func(reads []tree.Path) error
	// entries is the route of a typed watch's filter, or nil.
	entries *tree.Route
	// newUndoTest is set for a typed watch with Since that coalesces changes.
	newUndoTest func() undoTest
	// read is Node.Read, which a test without Raft replaces.
	read func(*Node, context.Context) (*tree.Tree, error)
	// milestones requests further progress events, and may be nil.
	milestones *nodehook.Milestones
}

// EveryChange makes a watch yield every change of the result separately, in order
// and with its own revision, instead of coalescing changes.
//
// A slow consumer is served from the history (see [Config].HistoryAge). If it falls
// behind the oldest retained revision, or a backup is restored, it receives an event
// with Reset set.
func EveryChange() WatchOption { return func(o *watchOptions) { o.every = true } }

// EndWhenSlow is like [EveryChange], but the watch ends with [ErrSlow] instead of
// yielding an event with Reset set. Use it when no change may be missed.
func EndWhenSlow() WatchOption {
	return func(o *watchOptions) { o.every, o.endWhenSlow = true, true }
}

// Since resumes a watch after the given revision, usually that of the last event
// seen on this or another node. The watch first waits for this node to reach that
// revision. With [EveryChange] it then replays each later change; otherwise it
// yields the current result as one event, which may have no changes. If the history
// does not reach back that far on any member, the first event has Reset set.
// A watch of a [Map] or a [Group] can yield more events first; see [Map.Watch].
//
// If after 5 seconds a quorum confirms that the cluster has not reached the revision, the
// first event has RolledBack and Reset set. Use [SincePosition] to detect a rollback even
// if the cluster has reached the revision again.
//
// Resuming takes time proportional to the revisions since, but little for those that do
// not affect the query. A node that lacks a part of the history fetches it from
// another member, and waits while it can reach none. If many watches resume at once, they
// wait their turn for the node's memory.
func Since(revision uint64) WatchOption {
	return func(o *watchOptions) { o.resume, o.since = true, revision }
}

// Progress requests progress notifications: an event with Progress set whenever
// there has been no event for the given interval. Its revision tells the consumer
// how far the result is known to be unchanged, and on a busy node can be lower than
// that of Node.Tree. The minimum interval is 1 ms.
func Progress(every time.Duration) WatchOption {
	return func(o *watchOptions) { o.progress = max(every, time.Millisecond) }
}

// OnlyChanges omits Event.Value, for results that are too large to rebuild on every
// change. [Event.Changes] still works, in time proportional to the change.
func OnlyChanges() WatchOption { return func(o *watchOptions) { o.onlyChanges = true } }

// GuardLinks authorizes a watch whose query follows links. Whenever it does,
// allowed is called on the consumer's goroutine with the roots of the subtrees
// that the result depends on, and an error from allowed ends the watch. Checking
// [Event.Reads] is not enough for access control, because even the absence of
// events reveals information about a link's target.
func GuardLinks(allowed func(reads []tree.Path) error) WatchOption {
	return func(o *watchOptions) { o.guard = allowed }
}

// GuardHistory authorizes the use of the history by a watch with [Since]. allowed is called as in [GuardLinks].
// If it returns an error, the watch begins with a reset, unless the present tree shows that nothing it reads has
// changed. A watch with [EveryChange] ends with that error instead of the reset.
//
// It is exported for gstate's own packages.
func GuardHistory(allowed func(reads []tree.Path) error) WatchOption {
	return func(o *watchOptions) { o.pastGuard = allowed }
}

// Watch returns an iterator that yields the query's current result immediately, and
// then a new result each time it changes. Use [tree.Subtree] to watch everything
// under a path. A watch never delays writes.
//
// On a node that has just started, the first event waits until the node has caught
// up, as [Node.ReadAt] does.
//
// By default changes are coalesced: a slow consumer receives only the latest
// result, and sees nothing of a change that was reverted in the meantime. Use
// [EveryChange] to receive each change, and [Since] to resume from a revision.
//
// The iterator blocks between events. It ends by yielding the zero Event with an
// error that matches the cause of ctx, [ErrClosed], [ErrSlow], the error of
// [GuardLinks], or [ErrTooLarge] if the query visits more than [tree.MaxAfreshWork]
// items. A partition does not end it unless [RequireLeader] is set.
//
// Results count against the node's memory (see [Config].MemoryBudget). A watch of a new
// query waits its turn to be evaluated. A watch ends with [ErrBusy] if its result does not
// fit, at its start or later; retry with [Since] after a delay. That does not happen to a
// watch that takes less than 32 KiB, such as one of a [tree.Subtree] with [OnlyChanges].
// It ends with [ErrTooLarge] if the result's estimated memory exceeds both 128 MiB and all the
// memory that the node has for results.
//
// Watches of the same query share one result, which is updated incrementally. Each watch
// with [EveryChange] also applies the writes again for itself, even while it keeps up. Pages with
// the same path, filter and order share one sorted list. If many watches filter the item at
// their path by equality on the same fields, a change costs work only for those whose values
// the changed child has or had. That covers "in" with up to 1,024 combinations of values, an "or" of
// up to 8 such filters, and the tests for different members of a set with up to 256 keys, such as
// members.anna = true. It does not cover a comparison with a link, an array or an object. All
// queries are updated sequentially, so one that follows links over a large part of
// the tree, and is re-evaluated on each change there, delays the events of the
// others.
func (n *Node) Watch(ctx context.Context, query tree.Query, options ...WatchOption) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		w := &watchLoop{node: n, query: query, yield: yield, metered: n.load.Open(ctx, query.Path())}
		defer n.load.Close(w.metered)
		w.options.read = (*Node).Read
		for _, option := range options {
			option(&w.options)
		}
		var err error
		if w.options.requireLeader {
			err = n.runWithLeader(ctx, w.run)
		} else {
			err = w.run(ctx)
		}
		if err != nil && err != errStopped {
			yield(Event{}, &Error{Operation: "watch", Path: query.Path(), Err: err})
		}
	}
}
