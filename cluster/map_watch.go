package cluster

import (
	"cmp"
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
// An entry that cannot be decoded as a T is treated as absent. The iterator first
// yields an error that matches [ErrWrongKind] and names the entry, together with
// the event without Changes, and then yields the event itself. The same happens if
// the item is neither an object nor null. These errors do not end the watch, so that one bad
// write cannot stop it. Any other error is final.
func (m Map[T]) Watch(ctx context.Context, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return entryWatch[T]{node: m.node, entries: tree.ChildrenOf(m.path), isMap: true}.run(ctx, options)
}

// WatchWhere is like [Map.Watch] for the entries that [Map.Find] would select with the condition. An entry that
// enters the filter is reported as added, and one that leaves it as deleted. Changes of other entries cause no event.
// To continue from a list, pass [Since] with [Page.Revision].
//
// The filter follows no links. Read [MapEvent.Changes]: the embedded [Event] describes the whole map, so its Children
// ignore the filter. It has no Value, as with [OnlyChanges], and omits the changes that caused no event.
// Those changes can delay a [Progress] event by up to one more interval. Expelled may omit the entries that the filter rejects.
// If Find would reject the condition, the watch ends with that error.
//
// Many watches with [tree.Operand.Equals] or [tree.Operand.In] on the same fields cost only the changes of their own entries, as in
// [Node.Watch]. That includes a [tree.Or] of such conditions, and the tests for different members of a map of booleans.
// It excludes durations, decimal types and the "$key" of a [Group]. With [EveryChange], a watch that resumes or lags
// behind changes of its entries reads all changes of the map meanwhile.
func (m Map[T]) WatchWhere(ctx context.Context, where tree.Condition, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return entryWatch[T]{node: m.node, entries: tree.ChildrenOf(m.path), isMap: true, where: &where}.run(ctx, options)
}

// entryWatch is a watch of the entries of a Map or a Group. It watches the subtree that contains them, because that
// takes no memory for each entry, and stays incremental beside links.
type entryWatch[T any] struct {
	node    *Node
	entries tree.Group
	isMap   bool
	// where is nil for all entries. selects is its compiled form, from the first event on.
	where   *tree.Condition
	selects func(tree.Item) (bool, error)
}

func (w entryWatch[T]) run(ctx context.Context, options []WatchOption) iter.Seq2[MapEvent[T], error] {
	partial := !w.isMap || w.where != nil
	if partial { // the value of the whole subtree would count against the node's memory
		options = append(slices.Clip(options), OnlyChanges())
	}
	if w.where != nil {
		route := tree.RouteFor[T](w.entries, *w.where)
		options = append(options, func(o *watchOptions) { o.entries = route })
	}
	return func(yield func(MapEvent[T], error) bool) {
		w, quiet := w, quietEvents{}
		for _, option := range options {
			option(&quiet.options)
		}
		for event, err := range w.node.Watch(ctx, tree.Subtree(w.entries.Root()), options...) {
			var typed MapEvent[T]
			var failures []error
			if err == nil {
				typed, failures, err = w.event(event)
			}
			if err != nil {
				yield(MapEvent[T]{}, err)
				return
			}
			if partial && !quiet.admit(&typed.Event, len(typed.Changes)+len(failures) > 0) {
				continue
			}
			for _, failure := range failures {
				if !yield(MapEvent[T]{Event: event}, failure) {
					return
				}
			}
			if !yield(typed, nil) {
				return
			}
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

// event converts e to a MapEvent. failures has an error for each new value that cannot be decoded. err ends the watch.
func (w *entryWatch[T]) event(e Event) (typed MapEvent[T], failures []error, err error) {
	typed = MapEvent[T]{Event: e, Whole: e.Reset || e.before == nil}
	var old tree.Item
	if !typed.Whole {
		old = cmp.Or(e.narrowedBefore, e.before).Item()
	}
	now, all := cmp.Or(e.narrowed, e.result).Item(), e.result.Item()
	if w.isMap {
		if kind := now.Kind(); kind != tree.Object && kind != tree.Null && replaced(old, now) {
			failures = append(failures, Map[T]{path: w.entries.Root()}.wrongKind("watch", e.Revision, kind))
		}
		old, now, all = objectOnly(old), objectOnly(now), objectOnly(all)
	}
	if w.where != nil && w.selects == nil {
		w.selects, err = tree.FilterFor[T](w.entries, *w.where, all)
	}
	for child := range w.entries.Diff(old, now) {
		var was, is tree.Item
		if err == nil {
			was, is, err = w.selected(child)
		}
		if err != nil {
			break
		}
		change, failure := newMapChange[T](child.Key, was, is)
		if failure != nil {
			path, _ := w.entries.Path(child.Key)
			failures = append(failures, &Error{Operation: "watch", Path: path, Revision: e.Revision, Err: failure})
		}
		if change.Was || change.Is {
			typed.Changes = append(typed.Changes, change)
		}
	}
	if err != nil {
		err = &Error{Operation: "watch", Path: w.entries.Root(), Revision: e.Revision, Err: err}
	}
	return typed, failures, err
}

// selected returns the old and the new item of an entry, or the zero Item for one that the filter rejects.
func (w *entryWatch[T]) selected(child tree.ChildChange) (old, now tree.Item, err error) {
	old, now = child.Items()
	for _, item := range [...]*tree.Item{&old, &now} {
		if w.selects == nil || !item.Exists() {
			continue
		}
		passes, err := w.selects(*item)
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

// newMapChange decodes a changed entry. It returns a decoding error only
// for the new value; an error in the old value was reported by an earlier event.
func newMapChange[T any](key string, old, now tree.Item) (MapChange[T], error) {
	change := MapChange[T]{Key: key}
	if old.Exists() {
		value, err := codec.Decode[T](old)
		change.Old, change.Was = value, err == nil
	}
	if !now.Exists() {
		return change, nil
	}
	value, err := codec.Decode[T](now)
	change.New, change.Is = value, err == nil
	return change, err
}
