package cluster

import (
	"context"
	"sync"

	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/tree"
)

// View is a materialized view: a value such as a count, a sum or a lookup table
// that is computed from a query and updated incrementally. It is local to the node
// and is not persisted. A View is safe for concurrent use.
type View[S any] struct {
	node       *Node
	query      tree.Query
	reduce     func(S, Event) S
	subscriber *watch.Subscriber
	metered    *load.Watch
	// onlyChanges omits Event.Value.
	onlyChanges bool
	// open is done when the view is closed, which ends a Get that waits for the node.
	open  context.Context
	close context.CancelFunc

	mu struct {
		sync.Mutex
		state S
		// result is the result that state was computed from, or a later one with no deltas to it.
		result   *watch.LastResult
		revision uint64
		// unreported accumulates the causes of changes that have not been passed to reduce yet.
		unreported watch.Causes
		unlimited  unlimitedResult
	}
}

// NewView returns a view of query on node. Call [View.Close] to release it.
//
// reduce receives the previous state, initially the zero S, and an event whose
// [Event.Children] and [Event.Changes] list what changed, and returns the new state.
// The first event lists everything as added. Callers of [View.Get] may still hold the
// previous state, so reduce must copy any map or slice in it before modifying it.
//
// Unlike in a watch, Changes lists the children of a map one by one even if the whole map
// appears, vanishes or changes its kind, and while the query follows links. A Delta has the
// query's own path only for a result that is a leaf, such as a count, and for a query with "#"
// or with nested ** patterns. A list that has equal values from other items has not changed, so
// make the query keyed if the state depends on the keys.
//
// reduce runs inside Get, on the caller's goroutine, once for all changes since the
// previous call, and only if the result has changed. It must not call the view's
// methods. If it panics, the state is unchanged and the next Get retries.
//
// While a query that is not incremental exceeds [tree.MaxAfreshWork], which would end a watch, Get evaluates it in full
// whenever an item that it reads has changed. Event.Reasons and Event.Expelled can then be incomplete.
//
// The event also has the whole result in Event.Value, which costs a shallow copy of
// every array and object that contains a change. For a large result, use
// [NewChangeView].
//
// The result counts against the node's memory, and leaves less for watches, but a view is
// never refused. Between two calls of Get, the view keeps the items of its last result alive.
func NewView[S any](node *Node, query tree.Query, reduce func(state S, e Event) S) *View[S] {
	return newView(node, query, reduce, false)
}

// NewChangeView is like [NewView], but omits Event.Value, as [OnlyChanges] does for a
// watch. An update then costs in proportion to the change, however large the result.
func NewChangeView[S any](node *Node, query tree.Query, reduce func(state S, e Event) S) *View[S] {
	return newView(node, query, reduce, true)
}

func newView[S any](node *Node, query tree.Query, reduce func(S, Event) S, onlyChanges bool) *View[S] {
	v := &View[S]{node: node, query: query, reduce: reduce, onlyChanges: onlyChanges}
	v.open, v.close = context.WithCancel(context.Background())
	v.metered = node.load.Open(v.open, query.Path())
	v.subscriber, _ = node.watches.Subscribe(v.open, query, watch.Options{Role: watch.View, Values: !onlyChanges}) // a view is never refused
	return v
}

// Get brings the view up to date with this node's local tree, which can be stale, and returns
// the state and the tree's revision. The state includes every write that has returned on this
// node. Get does not contact other members: it waits only for concurrent calls, and
// processes only the changes since the last one. After [View.Close] it
// returns the last state.
//
// On a node that has just started, Get first waits until the node has caught up. If
// the view or the node is closed before that, Get returns the zero S and revision
// 0. To bound or avoid the wait, call [Node.WaitReady] or [Node.ReadLocal] first.
func (v *View[S]) Get() (state S, revision uint64) {
	if v.node.awaitServing(v.open) != nil {
		return state, 0
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.subscriber == nil {
		return v.mu.state, v.mu.revision
	}
	result, current, update, _ := v.node.watches.Take(v.subscriber) // a view never ends
	v.mu.unreported.Add(update.Causes)
	if result.Load().Err() != nil {
		result = v.mu.unlimited.update(v.node.account, v.query, current)
	} else {
		v.mu.unlimited.release()
	}
	switch {
	case v.mu.result == nil || !result.Load().Equal(v.mu.result.Load()):
		v.node.load.RecordEvent(v.metered)
		v.mu.state = v.reduce(v.mu.state, v.event(result.Load(), current.Revision()))
		if len(v.mu.unreported.Expelled) > 0 {
			v.node.watches.Reported(v.subscriber)
		}
		v.mu.result, v.mu.unreported = result, watch.Causes{}
	case result == v.mu.result || len(tree.Internals.DeltasByChild(result.Load(), v.mu.result.Load())) == 0:
		v.mu.result = result // releases the old tree
	}
	v.mu.revision = current.Revision()
	return v.mu.state, v.mu.revision
}

// event returns the event that leads from the view's previous result to result.
func (v *View[S]) event(result *tree.Result, revision uint64) Event {
	e := Event{Revision: revision, result: result, ofView: true}
	if e.Exists = result.Exists(); !v.onlyChanges {
		e.Value = e.value()
	}
	if v.mu.result != nil {
		e.before = v.mu.result.Load()
		e.Reasons, e.Expelled = v.mu.unreported.Reasons, v.mu.unreported.Expelled
	}
	return e
}

// Close stops maintaining the view and releases its resources. It is idempotent.
func (v *View[S]) Close() {
	v.close()
	v.node.load.Close(v.metered)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.subscriber != nil {
		v.node.watches.Unsubscribe(v.subscriber)
		v.subscriber = nil
		v.mu.unlimited.release()
	}
}

// AddIndex indexes the children of the item at path by field, so that [Node.Eval], views, watches and
// queries over HTTP need not scan them all. field is a path within each child, in the syntax of
// [tree.ParsePath], or "" for the child's own value. The index serves conditions
// that compare the field with a value, and ordering by the field with a limit. It
// never changes a query's result. While a child is a link or has one on the path of the
// field, the index is not used, and each change visits all children.
// For an index on several fields, use [Map.AddIndex].
//
// An "or" uses indexes if each alternative has one, or names keys. A count that tests only the fields of one index visits
// hardly any children. Otherwise an index is not used for "!=" or under "not". A query with a pattern uses only the index
// of a [Group] with the same pattern. An index that does not give the order of the result is used only if it narrows
// the search to at most a quarter of the children. A query over HTTP uses no index inside another map, through a link
// or "#", or for over 1,024 alternatives and combinations of the values of "in" tests.
//
// A watch or a view uses the indexes that exist when it starts. It reads a page from an index if that has all fields of the
// filter and the order, the offset and limit add up to at most 256, and the item contains no link. Any other page first sorts
// all children that pass its filter, as does a page at its first change after the index is removed.
//
// A search of another tree than the current one first moves the children that differ, unless they are over a sixteenth of
// all, in which case it scans. The node keeps up to 16 such versions of its indexes until they are unused for a minute.
// They count as memory of watches, and are dropped before a watch is refused.
//
// The index is local and not persisted: add it at each start. Building it takes
// time proportional to the number of children, maintaining it takes time
// proportional to the changes, and it uses a few hundred bytes per child. Call
// remove, which is idempotent, to drop it.
//
// The error matches [ErrInvalid] or [ErrTooLarge] if path or field is not a valid
// path. An index is never refused for lack of memory, and may grow without limit. It leaves less
// memory for watches, and AddIndex logs a warning if views and indexes take over two thirds of it; see [Node.WorkMemory].
func (n *Node) AddIndex(path tree.Path, field string) (remove func(), err error) {
	return NewMap[any](n, path).AddIndex(field)
}

// Eval evaluates query on this node's current state, like query.Eval(n.Tree()), but
// uses the indexes from [Node.AddIndex]. exists is false if the query finds
// nothing. The result includes every write that has returned on this node. Eval
// does not contact other members. Like [Node.Tree], it sees an earlier revision
// until a node that has just started has caught up.
//
// [tree.Query.Eval] lists the cost of each form of query. An order by "$key" alone stops at the limit here, but not
// in a transaction, a condition or a watch.
func (n *Node) Eval(query tree.Query) (v tree.Value, exists bool) {
	n.RecordRead(context.Background(), query.Path())
	t, indexes := n.watches.IndexedFor(query)
	if t == nil {
		t = n.Tree()
	}
	return query.EvalIndexed(t, indexes...)
}
