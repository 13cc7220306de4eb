package cluster

import (
	"context"
	"iter"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

// MapEvent is an event from [Map.Watch] or [Group.Watch].
type MapEvent[T any] struct {
	Event
	// Whole reports that Changes lists all entries, so the consumer must discard its
	// earlier state. It is set in the first event, unless the watch resumes with
	// Since, and whenever Reset is set.
	Whole bool
	// Changes lists each entry that differs from the previous event once, in key
	// order. It may be empty.
	Changes []MapChange[T]
}

// MapChange describes a change to one entry of a [Map] or a [Group]: a put if Is is true,
// otherwise a deletion.
type MapChange[T any] struct {
	// Key is the entry's key.
	Key string
	// Old is the previous value, if Was is true. It shares no memory with New, so
	// the consumer may keep and modify both.
	Old T
	// Was reports whether the entry existed in the previous event.
	Was bool
	// New is the current value, if Is is true.
	New T
	// Is reports whether the entry exists now.
	Is bool
}

// Watch returns an iterator that yields all entries immediately, and then the
// entries that were put or deleted. It blocks between events and takes the same
// options as [Node.Watch]; [OnlyChanges] omits only Event.Value. Only changed
// entries are decoded, once each for the old and the new value. The cost of an
// event does not depend on the number of unchanged entries, unless the consumer reads
// the members of Event.Value.
//
// With [Since], the events up to the one with Synced set list every entry that has changed since that revision.
// An entry that has changed back, or was put and deleted again, therefore causes an earlier event with the state in
// between. That corrects a list whose pages were read at different revisions. If they come from a node that is ahead
// of this one, the remaining corrections follow the Synced event, as this node catches up.
//
// An entry that cannot be decoded as a T is treated as absent. The iterator first
// yields an error that matches [ErrWrongKind] and names the entry, together with
// the event without Changes, and then yields the event itself. The same happens if
// the item is neither an object nor null. These errors do not end the watch, so that one bad
// write cannot stop it. Any other error is final.
func (m Map[T]) Watch(ctx context.Context, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return watchEntries[T](ctx, m.entries.watch(nil), options)
}

// WatchWhere is like [Map.Watch] for the entries that [Map.Find] would select with the condition. An entry that
// enters the filter is reported as added, and one that leaves it as deleted. Changes of other entries cause no event.
// To continue from a list, pass [Since] with [Page.Revision].
//
// No part of an event shows another entry: the embedded [Event] describes a map that has only the selected entries.
// It has no Value, as with [OnlyChanges], and its Results may visit every entry. Its Expelled lists only deletions
// that have changed a selected entry, and its Reasons only the causes of writes to the entries that have changed. For a consumer
// that lags beyond the recent changes in memory, which are a few thousand, [ReasonWrite] can stand for [ReasonTransaction],
// and an entry that was written and then deleted automatically can have only the reason of that deletion.
//
// The filter follows no links. Changes of other entries can delay a [Progress] event by up to one more interval.
// If Find would reject the condition, the watch ends with that error.
//
// Many watches with [tree.Operand.Equals] or [tree.Operand.In] on the same fields cost only the changes of their own entries, as in
// [Node.Watch]. That includes a [tree.Or] of such conditions, and the tests for different members of a map of booleans.
// It excludes durations, decimal types and the "$key" of a [Group].
func (m Map[T]) WatchWhere(ctx context.Context, where tree.Condition, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return watchEntries[T](ctx, m.entries.watch(&where), options)
}

// watch returns a watch of the entries that satisfy where, or of all entries if where is nil.
func (m mapHandle) watch(where *tree.Condition) entryWatch {
	return entryWatch{node: m.node, entries: tree.Internals.ChildrenOf(m.path), isMap: true, where: where}
}

func watchEntries[T any](ctx context.Context, w entryWatch, options []WatchOption) iter.Seq2[MapEvent[T], error] {
	var route *tree.Route
	if w.where != nil {
		route = tree.Internals.RouteFor[T](w.entries, *w.where)
	}
	all := w.withOwnOptions(options, route)
	return func(yield func(MapEvent[T], error) bool) {
		iteration := entryIteration{entryWatch: w}
		iteration.run(ctx, all, &mapEvents[T]{yield: yield})
	}
}

// entryEvents is the part of an entryWatch that depends on the type of the entries.
type entryEvents interface {
	// filter is tree.Internals.FilterFor.
	filter(entries tree.Group, where tree.Condition, root tree.Item) (func(tree.Item) (bool, error), error)
	// add decodes a changed entry for the next event, and reports whether that event will list it. It returns a
	// decoding error only for the new value; an error in the old value was reported by an earlier event.
	add(key string, old, now tree.Item) (listed bool, err error)
	// send yields e with the added changes, or with err and without changes. It reports whether the consumer continues.
	send(e Event, whole bool, err error) bool
}

// mapEvents implements entryEvents for the type T.
type mapEvents[T any] struct {
	yield   func(MapEvent[T], error) bool
	changes []MapChange[T]
}

func (*mapEvents[T]) filter(entries tree.Group, where tree.Condition, root tree.Item) (func(tree.Item) (bool, error), error) {
	return tree.Internals.FilterFor[T](entries, where, root)
}

func (m *mapEvents[T]) add(key string, old, now tree.Item) (listed bool, err error) {
	change := MapChange[T]{Key: key}
	if old.Exists() {
		value, failure := codec.Decode[T](old)
		change.Old, change.Was = value, failure == nil
	}
	if now.Exists() {
		change.New, err = codec.Decode[T](now)
		change.Is = err == nil
	}
	if !change.Was && !change.Is {
		return false, err
	}
	m.changes = append(m.changes, change)
	return true, err
}

func (m *mapEvents[T]) send(e Event, whole bool, err error) bool {
	typed := MapEvent[T]{Event: e, Whole: whole}
	if err == nil {
		typed.Changes, m.changes = m.changes, nil
	}
	return m.yield(typed, err)
}

// entryWatch is a watch of the entries of a Map or a Group. It watches the subtree that contains them, because that
// takes no memory for each entry, and stays incremental beside links.
type entryWatch struct {
	node    *Node
	entries tree.Group
	isMap   bool
	// where is nil for all entries.
	where *tree.Condition
}

// entryIteration is the state of one iteration over an entryWatch.
type entryIteration struct {
	entryWatch
	// filter is the compiled form of where, from the first event on.
	filter *entryFilter
	quiet  quietEvents
}

// partial reports whether the subtree can have more than the watched entries.
func (w entryWatch) partial() bool { return !w.isMap || w.where != nil }

// withOwnOptions returns the options for the watch of the subtree. route is that of w.where.
func (w entryWatch) withOwnOptions(options []WatchOption, route *tree.Route) []WatchOption {
	if w.partial() { // the value of the whole subtree would count against the node's memory
		options = append(slices.Clip(options), OnlyChanges())
	}
	if w.where != nil {
		options = append(options, func(o *watchOptions) { o.entries = route })
	}
	return options
}

// run sends events until the watch ends or the consumer stops.
func (w *entryIteration) run(ctx context.Context, options []WatchOption, events entryEvents) {
	for _, option := range options {
		option(&w.quiet.options)
	}
	if w.quiet.options.resume && !w.quiet.options.every {
		newTest := func() undoTest { return w.newUndoTest(events) }
		options = append(slices.Clip(options), func(o *watchOptions) { o.newUndoTest = newTest })
	}
	for event, err := range w.node.Watch(ctx, tree.Subtree(w.entries.Root()), options...) {
		whole := event.Reset || event.before == nil
		var listed bool
		var failures []error
		if err == nil {
			listed, failures, err = w.addChanges(events, event, whole)
		}
		if err != nil {
			events.send(Event{}, false, err)
			return
		}
		if w.filter != nil {
			w.filter.restrict(&event)
		}
		if w.partial() && !w.quiet.admit(&event, listed || len(failures) > 0) {
			continue
		}
		if w.partial() && !w.quiet.options.every {
			event.Reasons = w.ownReasons(event)
		}
		for _, failure := range failures {
			if !events.send(event, false, failure) {
				return
			}
		}
		if !events.send(event, whole, nil) {
			return
		}
	}
}

// quietEvents drops the events of a subtree that change none of the watched entries.
type quietEvents struct {
	options watchOptions
	// last is the time of the last admitted event.
	last time.Time
}

// admit reports whether to yield e. It turns e into a progress event if one is due, because the subtree's own
// watch sends none while the subtree keeps changing.
func (q *quietEvents) admit(e *Event, changesEntries bool) bool {
	if !changesEntries && !e.Synced && !e.Reset && !e.Progress {
		if q.options.progress == 0 || time.Since(q.last) < q.options.progress {
			return false
		}
		e.Progress, e.Reasons, e.before = true, 0, e.result
	}
	q.last = time.Now()
	return true
}

// addChanges adds the entries that e has changed to events, or all entries if whole is true. listed reports whether the
// event will list any. failures has an error for each new value that cannot be decoded. err ends the watch.
func (w *entryIteration) addChanges(events entryEvents, e Event, whole bool) (listed bool, failures []error, err error) {
	var old tree.Item
	if !whole {
		old = e.before.Item()
	}
	now := e.result.Item()
	if w.isMap {
		if kind := now.Kind(); kind != tree.Object && kind != tree.Null && replaced(old, now) {
			failures = append(failures, mapHandle{path: w.entries.Root()}.wrongKind("watch", e.Revision, kind))
		}
		old, now = objectOnly(old), objectOnly(now)
	}
	err = w.compile(events)
	for child := range w.entries.Diff(old, now) {
		var was, is tree.Item
		if err == nil {
			was, is, err = w.selected(child)
		}
		if err != nil {
			break
		}
		added, failure := events.add(child.Key, was, is)
		if failure != nil {
			path, _ := w.entries.Path(child.Key)
			failures = append(failures, &Error{Operation: "watch", Path: path, Revision: e.Revision, Err: failure})
		}
		listed = listed || added
	}
	if err != nil {
		err = &Error{Operation: "watch", Path: w.entries.Root(), Revision: e.Revision, Err: err}
	}
	return listed, failures, err
}

// compile sets w.filter, unless the watch has no condition or has done so before.
func (w *entryIteration) compile(events entryEvents) error {
	if w.where == nil || w.filter != nil {
		return nil
	}
	all, _ := w.node.Tree().Get(w.entries.Root()) // an event may have only some of the entries
	if w.isMap {
		all = objectOnly(all)
	}
	passes, err := events.filter(w.entries, *w.where, all)
	if err == nil {
		w.filter = &entryFilter{entries: w.entries, passes: passes}
	}
	return err
}

// selected returns the old and the new item of an entry, or the zero Item for one that the filter rejects.
func (w *entryIteration) selected(child tree.ChildChange) (old, now tree.Item, err error) {
	old, now = child.Items()
	for _, item := range [...]*tree.Item{&old, &now} {
		if w.filter == nil || !item.Exists() {
			continue
		}
		passes, err := w.filter.selects(*item)
		if err != nil {
			return old, now, err
		}
		if !passes {
			*item = tree.Item{}
		}
	}
	return old, now, nil
}

// replaced reports whether now, a leaf or an array, has taken the place of old. A change inside an array does not count.
func replaced(old, now tree.Item) bool {
	return old.Kind() != now.Kind() || now.IsLeaf() && !old.Value().Equal(now.Value())
}
