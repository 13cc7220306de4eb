package cluster

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/tree"
)

const (
	// settingLookback bounds the time for which a Setting searches the history for a good value.
	settingLookback = time.Second
	// settingLookbackValues bounds the number of earlier values that the search examines.
	settingLookbackValues = 16
)

// Setting is a typed configuration value with a default, which operators can change while
// the service runs. A bad value never reaches the service: [Setting.Get] returns the last good one with
// an error, which the Setting also logs once to [Node.Logger]. A Setting has no
// goroutine and needs no closing. Create it once and share it; it is safe for concurrent use.
//
// While the item does not exist, the value is the default. If T is a struct or a pointer to one, a
// field that the item lacks has the default's value, also in nested structs. A stored map or slice
// replaces the default's. A stored field that T lacks is ignored, so that two versions of a service can
// share the item.
//
// An unexported field, or one with the tag json:"-", has the default's value, unless Validate or an unmarshal method
// sets it. All callers share such fields, so they suit a logger or a compiled pattern. Validate may replace
// such a field, but must not modify what the default's refers to.
//
// A value is bad if it cannot be decoded as described for [Ref], or if T or *T has a method
//
//	Validate() error
//
// that returns an error or panics. The default itself is not validated.
//
// The last good value is looked up in the node's history, so an instance that starts while a bad
// value is stored gets the same value as the others. If the history does not have it among the last 16
// values, or the lookup takes over 1 s, the Setting keeps the value that it last returned, which at first is the default.
//
// While the stored value is bad, the metric gstate_setting_invalid names its path, even if the service no longer
// reads the Setting. [Node.Metrics] decodes and validates the first 1,024 distinct settings of a node for that purpose.
type Setting[T any] struct {
	ref      itemHandle
	fallback T
	// clones is set if a T can refer to stored content, which callers must not share.
	clones bool
	state  atomic.Pointer[settingState[T]]
	// updating holds a token while a call replaces state. It is not a mutex, because the holder can wait
	// for a timer, and testing/synctest does not advance time while a goroutine waits for a mutex.
	updating chan struct{}
}

// settingState is the immutable result of evaluating one item.
type settingState[T any] struct {
	// item is the evaluated item, which the tree had at revision.
	item     tree.Item
	revision uint64
	value    T
	err      error
}

// NewSetting returns the setting stored at path, with the given default, which it copies as [Setting.Get] does.
// It does not block, and writes nothing.
func NewSetting[T any](node *Node, path tree.Path, fallback T) *Setting[T] {
	s := &Setting[T]{
		ref: newItemHandle(node, path), fallback: codec.Clone(fallback),
		clones: codec.NeedsClone(reflect.TypeFor[T]()), updating: make(chan struct{}, 1),
	}
	s.state.Store(&settingState[T]{value: s.fallback})
	if node != nil {
		s.addCheck()
	}
	return s
}

// Get returns the value in this node's local state, which can be stale: it may lack a write that
// another node has acknowledged. It returns the default if nothing is stored.
//
// The caller gets its own copy of the stored maps, slices and pointers, and may modify them. That includes the maps
// and slices, but not the pointers, in a type such as big.Int, which has marshal methods and only unexported fields.
// To read a large value without a copy, use [Setting.GetShared].
//
// With an error, the value is not the stored one, but the last good value or the default. The error matches
// [ErrWrongKind] if the stored value cannot be decoded, [ErrInvalid] and the error of Validate if that
// rejects it, and [ErrNotReady] as for [Node.ReadLocal].
//
// Get decodes the item only after a change. Otherwise it takes no lock, and allocates only if T has maps, slices, pointers
// or interfaces. It blocks only when it first meets a bad value, for at most 1 s, while it searches the history.
func (s *Setting[T]) Get() (T, error) {
	state := s.current()
	return s.own(state.value), state.err
}

// GetShared is like [Setting.Get], but copies nothing, so its cost does not depend on the size of the value.
// All callers share the value, and must not modify its maps, slices or pointers.
func (s *Setting[T]) GetShared() (T, error) {
	state := s.current()
	return state.value, state.err
}

// own returns a value that the caller may modify.
func (s *Setting[T]) own(shared T) T {
	if s.clones {
		return codec.Clone(shared)
	}
	return shared
}

// Ref returns a handle for the stored value. Its methods neither apply the default nor call Validate, so
// write with [Setting.Put] or [Setting.Update]. Deleting the item restores the default.
func (s *Setting[T]) Ref() Ref[T] { return Ref[T]{s.ref} }

// Watch returns an iterator that yields what [Setting.Get] returns, immediately and then after each change of
// the item. While the item does not exist, Value is the default. Watch blocks between events and takes the
// same options as [Node.Watch].
//
// For a bad value it yields the last good one, with the same error as Get. That error does not end the
// watch. Any other error is final.
func (s *Setting[T]) Watch(ctx context.Context, options ...WatchOption) iter.Seq2[RefEvent[T], error] {
	return func(yield func(RefEvent[T], error) bool) {
		last := &settingState[T]{value: s.fallback}
		for event, err := range s.ref.node.Watch(ctx, tree.Subtree(s.ref.path), options...) {
			if err == nil {
				item, now := event.result.Item(), s.current()
				if now.item.Exists() && item.Exists() && now.item.Newest() <= event.Revision {
					last = now // the item has not changed since the event
				} else {
					last = s.stateOf(item, event.Revision, last)
				}
				err = last.err
			}
			if !yield(RefEvent[T]{Event: event, Value: s.own(last.value)}, err) {
				return
			}
		}
	}
}

// current returns the state for the local tree.
func (s *Setting[T]) current() *settingState[T] {
	t, err := s.ref.node.ReadLocal()
	if err != nil {
		return &settingState[T]{value: s.fallback, err: err}
	}
	item, _ := t.Get(s.ref.path)
	if state := s.state.Load(); state.item == item { // items are immutable
		return state
	}
	state, report := s.update()
	if report { // after update, because the log handler may read this setting
		s.ref.node.queued(s.ref.node.Logger()).Error("setting has a bad value; keeping the last good one",
			"path", s.ref.path.String(), "revision", state.item.Newest(), "error", state.err)
	}
	return state
}

// update evaluates the current item. report is true if the item has a bad value that the last one did not have.
func (s *Setting[T]) update() (state *settingState[T], report bool) {
	s.updating <- struct{}{}
	defer func() { <-s.updating }()
	last, t := s.state.Load(), s.ref.node.Tree()
	item, _ := t.Get(s.ref.path)
	if item == last.item {
		return last, false
	}
	state = s.stateOf(item, t.Revision(), last)
	s.state.Store(state)
	return state, state.err != nil && (last.err == nil || !s.stored(item).Equal(s.stored(last.item)))
}

// stateOf evaluates the item of a revision. last is the state of an earlier revision.
func (s *Setting[T]) stateOf(item tree.Item, revision uint64, last *settingState[T]) *settingState[T] {
	value, err := s.evaluate(s.stored(item), item.Exists())
	if err != nil {
		value, err = s.lastGood(item, last), s.ref.failed("read setting", revision, err)
	}
	return &settingState[T]{item: item, revision: revision, value: value, err: err}
}

// lastGood returns the newest good value before the bad item. No call may have seen that value, if it
// was stored after last was evaluated.
func (s *Setting[T]) lastGood(bad tree.Item, last *settingState[T]) T {
	ctx, cancel := context.WithTimeout(context.Background(), settingLookback)
	defer cancel()
	for range settingLookbackValues {
		if bad.Newest() <= last.revision+1 {
			break
		}
		before, err := s.ref.node.TreeAt(ctx, bad.Newest()-1, tree.Subtree(s.ref.path))
		if err != nil {
			break
		}
		bad, _ = before.Get(s.ref.path)
		value, err := s.evaluate(s.stored(bad), bad.Exists())
		if err == nil {
			return value
		}
	}
	return last.value
}

// stored returns what T reads of item.
func (s *Setting[T]) stored(item tree.Item) tree.Value {
	return record.Of(item, reflect.TypeFor[T]()).Value
}

// evaluate decodes and validates item, which may be missing.
func (s *Setting[T]) evaluate(item tree.Value, exists bool) (value T, err error) {
	if !exists {
		return s.fallback, nil
	}
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: panic: %v", ErrInvalid, cause)
		}
	}()
	if value, err = codec.Decode[T](item); err != nil {
		return value, err
	}
	if reflect.Indirect(reflect.ValueOf(value)).Kind() == reflect.Struct && item.Kind() == tree.Object {
		if value, err = s.withDefaults(item, value); err != nil {
			return value, err
		}
	}
	s.keepUnstored(&value)
	type validator interface{ Validate() error }
	v, ok := any(&value).(validator)
	if !ok {
		v, ok = any(value).(validator)
	}
	if ok {
		if err := v.Validate(); err != nil {
			return value, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	return value, nil
}

// keepUnstored gives value the fields of the default that no item can have.
func (s *Setting[T]) keepUnstored(value *T) {
	if reflect.ValueOf(&s.fallback).Elem().IsZero() { // a marshal method need not expect a zero value
		return
	}
	roundTrip, err := codec.Copy(s.fallback)
	if err == nil { // otherwise withDefaults has failed, unless the item replaces the whole default
		codec.RestoreUnstored(value, roundTrip, s.fallback)
	}
}

// withDefaults decodes item over a deep copy of the default. stored is item decoded on its own.
func (s *Setting[T]) withDefaults(item tree.Value, stored T) (merged T, err error) {
	if merged, err = codec.Copy(s.fallback); err == nil {
		err = item.Decode(&merged)
	}
	if err != nil {
		return merged, fmt.Errorf("%w: cannot combine the value with the default: %w", ErrInvalid, err)
	}
	replaceCollections(reflect.ValueOf(&merged).Elem(), reflect.ValueOf(&stored).Elem())
	return merged, nil
}

// replaceCollections copies the maps and slices that stored has into merged. Decoding merges them with
// the default's, so an operator could not remove a default entry.
func replaceCollections(merged, stored reflect.Value) {
	switch merged.Kind() {
	case reflect.Map, reflect.Slice:
		if !stored.IsNil() && merged.CanSet() {
			merged.Set(stored)
		}
	case reflect.Pointer:
		if !stored.IsNil() && !merged.IsNil() {
			replaceCollections(merged.Elem(), stored.Elem())
		}
	case reflect.Struct:
		for i := range merged.NumField() {
			if field := merged.Type().Field(i); field.IsExported() || field.Anonymous {
				replaceCollections(merged.Field(i), stored.Field(i))
			}
		}
	}
}
