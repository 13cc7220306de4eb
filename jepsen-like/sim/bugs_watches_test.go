package sim

import (
	"context"
	"iter"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func skipEvents(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		received := 0
		return func(e cluster.Event) bool {
			received++
			return received%10 == 9 || yield(e)
		}
	}}
}

func repeatEvents(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool { return yield(e) && (e.Synced || e.Progress || yield(e)) }
	}}
}

func hideResets(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			e.Reset = false
			return yield(e)
		}
	}}
}

// resetToOld gives a reset event the previous event's result.
func resetToOld(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		var last cluster.Event
		return func(e cluster.Event) bool {
			if e.Reset && last.Revision > 0 {
				e.Value, e.Exists = last.Value, last.Exists
			}
			last = e
			return yield(e)
		}
	}}
}

// runAhead reports progress up to a revision that may not exist yet.
func runAhead(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			if e.Progress {
				e.Revision++
			}
			return yield(e)
		}
	}}
}

func forgetExpelled(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			e.Expelled = nil
			return yield(e)
		}
	}}
}

func syncTwice(n node) node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			e.Synced = true
			return yield(e)
		}
	}}
}

func resumeLate(n node) node  { return resumer{n, +1} }
func resumeEarly(n node) node { return resumer{n, -1} }

// yielder yields the events of a watch.
type yielder func(cluster.Event) bool

// eventFilter filters the events of watches.
type eventFilter struct {
	node
	wrap func(yielder) yielder
}

func (n eventFilter) Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) {
		yielder := n.wrap(func(e cluster.Event) bool { return yield(e, nil) })
		for event, err := range n.node.Watch(ctx, query, options...) {
			if err != nil {
				yield(event, err)
				return
			}
			if !yielder(event) {
				return
			}
		}
	}
}

// resumer resumes watches from the wrong revision.
type resumer struct {
	node
	shift int64
}

func (n resumer) Since(revision uint64) cluster.WatchOption {
	return n.node.Since(uint64(max(int64(revision)+n.shift, 0)))
}
