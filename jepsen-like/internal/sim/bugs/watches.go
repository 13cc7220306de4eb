package bugs

import (
	"context"
	"iter"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// SkipEvents drops every tenth event of a watch.
func SkipEvents(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		received := 0
		return func(e cluster.Event) bool {
			received++
			return received%10 == 9 || yield(e)
		}
	}}
}

// RepeatEvents delivers each change twice.
func RepeatEvents(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool { return yield(e) && (e.Synced || e.Progress || yield(e)) }
	}}
}

// HideResets clears Reset in every event.
func HideResets(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			e.Reset = false
			return yield(e)
		}
	}}
}

// ResetToOld gives a reset event the previous event's result. Nearly all resets are the first event of a
// resumed watch, and those get the result of the empty tree.
func ResetToOld(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		var last cluster.Event
		return func(e cluster.Event) bool {
			if e.Reset {
				e.Value, e.Exists = last.Value, last.Exists
			}
			last = e
			return yield(e)
		}
	}}
}

// RunAhead reports progress up to a revision that may not exist yet.
func RunAhead(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			if e.Progress {
				e.Revision++
			}
			return yield(e)
		}
	}}
}

// ForgetExpelled removes the automatic deletions from every event.
func ForgetExpelled(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			e.Expelled = nil
			return yield(e)
		}
	}}
}

// SyncTwice sets Synced in every event.
func SyncTwice(n world.Node) world.Node {
	return eventFilter{n, func(yield yielder) yielder {
		return func(e cluster.Event) bool {
			e.Synced = true
			return yield(e)
		}
	}}
}

// ResumeLate resumes watches one revision too late.
func ResumeLate(n world.Node) world.Node { return resumer{n, +1} }

// ResumeEarly resumes watches one revision too early.
func ResumeEarly(n world.Node) world.Node { return resumer{n, -1} }

// yielder yields the events of a watch.
type yielder func(cluster.Event) bool

// eventFilter filters the events of watches.
type eventFilter struct {
	world.Node
	wrap func(yielder) yielder
}

func (n eventFilter) Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) {
		yielder := n.wrap(func(e cluster.Event) bool { return yield(e, nil) })
		for event, err := range n.Node.Watch(ctx, query, options...) {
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
	world.Node
	shift int64
}

func (n resumer) Since(revision uint64) cluster.WatchOption {
	return n.Node.Since(uint64(max(int64(revision)+n.shift, 0)))
}
