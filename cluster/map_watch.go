package cluster

import (
	"context"
	"iter"
	"slices"

	"example.com/gstate/tree"
)

// MapEvent is an event from [Map.Watch].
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

// MapChange describes a change to one entry of a [Map]: a put if Is is true,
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
// entries are decoded, once each for the old and the new value. With OnlyChanges, the
// cost of an event does not depend on the number of unchanged entries.
//
// An entry that cannot be decoded as a T is treated as absent. The iterator first
// yields an error that matches [ErrWrongKind] and names the entry, together with
// the event without Changes, and then yields the event itself. The same happens if
// the item is not an object. These errors do not end the watch, so that one bad
// write cannot stop it. Any other error is final.
func (m Map[T]) Watch(ctx context.Context, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return func(yield func(MapEvent[T], error) bool) {
		for event, err := range m.node.Watch(ctx, tree.Subtree(m.path), options...) {
			if err != nil {
				yield(MapEvent[T]{}, err)
				return
			}
			typed, failures := m.event(event)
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

// event converts e to a MapEvent. failures has an error for each new value that cannot be decoded.
func (m Map[T]) event(e Event) (typed MapEvent[T], failures []error) {
	typed = MapEvent[T]{Event: e, Whole: e.Reset || e.before == nil}
	var old tree.Item
	now := e.result.Item()
	deltas := []tree.Delta{{Path: m.path}}
	if !typed.Whole {
		old, deltas = e.before.Item(), e.Changes()
	}
	if kind := now.Kind(); e.Exists && kind != tree.Object && m.wholeChanged(deltas) {
		failures = append(failures, m.wrongKind("watch", e.Revision, kind))
	}
	old, now = objectOnly(old), objectOnly(now)
	for _, key := range m.changedKeys(deltas, old, now) {
		change, err := newMapChange[T](key, old, now)
		if err != nil {
			failures = append(failures, &Error{Operation: "watch", Path: m.path.Child(key), Revision: e.Revision, Err: err})
		}
		if change.Was || change.Is {
			typed.Changes = append(typed.Changes, change)
		}
	}
	return typed, failures
}

// wholeChanged reports whether the map itself was created, deleted or changed its kind. That is
// then the only delta.
func (m Map[T]) wholeChanged(deltas []tree.Delta) bool {
	return len(deltas) == 1 && len(deltas[0].Path) == len(m.path)
}

// changedKeys returns the keys of the changed entries, in key order.
func (m Map[T]) changedKeys(deltas []tree.Delta, old, now tree.Item) []string {
	var keys []string
	if m.wholeChanged(deltas) { // at most one of old and now has entries
		for _, item := range []tree.Item{old, now} {
			for key := range item.Children() {
				keys = append(keys, key)
			}
		}
		return keys
	}
	for _, delta := range deltas {
		keys = append(keys, delta.Path[len(m.path)])
	}
	return slices.Compact(keys) // several deltas may be under one entry
}

// newMapChange returns how an entry differs between two objects. It returns a decoding error only
// for the new value; an error in the old value was reported by an earlier event.
func newMapChange[T any](key string, old, now tree.Item) (MapChange[T], error) {
	change := MapChange[T]{Key: key}
	if item, was := old.Child(key); was {
		value, err := decode[T](item)
		change.Old, change.Was = value, err == nil
	}
	item, is := now.Child(key)
	if !is {
		return change, nil
	}
	value, err := decode[T](item)
	change.New, change.Is = value, err == nil
	return change, err
}

// objectOnly returns item if it is an object, and otherwise the zero Item.
func objectOnly(item tree.Item) tree.Item {
	if item.Kind() != tree.Object {
		return tree.Item{}
	}
	return item
}
