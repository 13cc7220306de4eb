package watch

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Replayer takes the result of one query through past changes. It replays only the writes that can
// affect the result. If the query follows links it replays all writes, because the links' future
// targets are unknown. It holds reserved memory until Close is called.
type Replayer struct {
	session *history.Session
	all     bool
	matcher tree.Matcher[struct{}]
	// span narrows the replay unless all is set. slice is the part of draft on which result was computed, or nil for all of it.
	span  Span
	slice *tree.Slice
	// For the query, draft is equivalent to the tree at revision, and result is its result there.
	draft    *history.Draft
	revision uint64
	result   *tree.Result
	// memory is reserved for result. unmeasured counts the results since it was last adjusted.
	// initial is the least that is reserved: tree.Internals.MemoryOfResult omits the past version of a shared order.
	memory     history.Reservation
	initial    int64
	unmeasured int
	// deltas is reserved for the differences that the consumer of an event lists.
	deltas history.Reservation
}

// deltaGrowth is the memory of a tree.Delta, as a multiple of that of a small value.
const deltaGrowth = 6

// The size of a result is measured again after measureEvery changes, or one of largeChange bytes.
const measureEvery, largeChange = 32, 16 << 10

// Continue returns a replayer for a result that is valid at the given revision, where span begins. The span must not be unchanged.
func Continue(ctx context.Context, s *history.Session, result *tree.Result, revision uint64, span Span) (*Replayer, error) {
	slice := span.from
	if result.Follows() {
		slice = nil
	}
	if slice == nil {
		span = Span{}
	}
	return newReplayer(ctx, s, result, revision, span, slice)
}

func newReplayer(ctx context.Context, s *history.Session, result *tree.Result, revision uint64, span Span, slice *tree.Slice) (*Replayer, error) {
	if barrier := s.Applied.Barrier(); revision < barrier {
		return nil, &history.CompactedError{Revision: revision, Oldest: barrier}
	}
	r := &Replayer{session: s, revision: revision, result: result, all: result.Follows(), memory: s.NewReservation(), deltas: s.NewReservation()}
	r.span, r.slice, r.revision = span, slice, max(revision, span.quiet)
	for _, entry := range span.entries {
		r.matcher.Add(tree.Subtree(entry).Result(noItems), struct{}{})
	}
	if !r.all && !span.listed {
		r.matcher.Add(result, struct{}{})
	}
	if err := r.rewind(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// Resume returns a replayer that starts with the result of query at an earlier revision. span leads from there
// to the tree current, and must not be unchanged.
func Resume(ctx context.Context, s *history.Session, query tree.Query, revision uint64, span Span, current *tree.Tree) (*Replayer, error) {
	if err := s.CheckFloor(revision); err != nil {
		return nil, err
	}
	r, err := newReplayer(ctx, s, query.Result(noItems), revision, span, nil)
	if err != nil {
		return nil, err
	}
	r.slice = span.step(span.to, current, r.draft.Tree())
	if err = r.evaluate(ctx, query); err == nil && r.result.Follows() {
		r.result, r.all, r.span, r.slice, r.revision = nil, true, Span{}, nil, revision
		if err = r.rewind(ctx); err == nil {
			err = r.evaluate(ctx, query)
		}
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Replayer) evaluate(ctx context.Context, query tree.Query) error {
	t := within(r.slice, r.draft.Tree())
	if r.initial = tree.Internals.ResultMemory(query, t); r.slice != nil {
		r.initial += r.slice.Memory
	}
	if err := r.memory.Grow(ctx, r.initial); err != nil {
		return err
	}
	r.result = query.Result(t)
	if structure, value := tree.Internals.MemoryOfResult(r.result); value == 0 { // the result is complete, so its size is known
		r.initial = structure
		r.memory.Shrink(structure)
	}
	return nil
}

// Result returns the result after the last replayed change.
func (r *Replayer) Result() *tree.Result { return r.result }

// Skip reserves the memory of one event that leads to latest, the result for the tree current.
func (r *Replayer) Skip(ctx context.Context, latest *tree.Result, current *tree.Tree) error {
	return r.reserveDeltas(ctx, latest, func() int64 { return r.draft.Distance(current) })
}

// reserveDeltas reserves the differences between the replayer's result and next. They are limited
// by the size of the results, and by what changed returns.
func (r *Replayer) reserveDeltas(ctx context.Context, next *tree.Result, changed func() int64) error {
	_, before := tree.Internals.MemoryOfResult(r.result)
	_, after := tree.Internals.MemoryOfResult(next)
	bytes := max(before, after) * deltaGrowth
	if bytes >= largeChange {
		bytes = min(bytes, changed())
	}
	return r.deltas.Grow(ctx, bytes)
}

// Await calls consume, which may hold the replayer's results for any time, and returns its error.
func (r *Replayer) Await(consume func() error) (err error) {
	r.draft.Await(func() { err = consume() })
	return err
}

// Close releases the past trees and results. It is idempotent.
func (r *Replayer) Close() {
	r.draft.Close()
	r.memory.Shrink(0)
	r.deltas.Shrink(0)
	r.result, r.span, r.slice = nil, Span{}, nil
}

func (r *Replayer) rewind(ctx context.Context) error {
	scope := history.Scope(r.span.entries)
	if !r.all && !r.span.listed {
		scope = tree.Internals.ResultReads(r.result)
	}
	r.draft.Close()
	draft, err := r.session.Rewind(ctx, r.revision, scope, r.concerns)
	if err == nil {
		r.draft = draft
	}
	return err
}

// concerns reports whether a write must be replayed.
func (r *Replayer) concerns(write tree.Write) bool {
	concerned := r.all
	r.matcher.Concerned(write, func(struct{}) { concerned = true })
	return concerned
}

// Step is a replayed change, with the result after it.
type Step struct {
	fsm.Change
	Result *tree.Result
	// Concerned reports whether the change can affect the result.
	Concerned bool
	// Seen has those of Effects.Expelled that concern the result.
	Seen []fsm.Expelled
}

// Goal is where a replay ends.
type Goal struct {
	// Query is the query whose result is replayed.
	Query    tree.Query
	Revision uint64
	// Result is the query's result at Revision. The last change leads to it, so that the watch goes
	// on with the result that all watches of the query share, and retains no past tree.
	Result *tree.Result
	// Values reports that the consumer builds the value of each result.
	Values bool
	// Coalesced reports that an event can span several changes. The caller has reserved its memory with Skip.
	Coalesced bool
}

// Replay calls each with the changes up to goal, until that returns an error. It may skip changes
// that cannot affect the result.
func (r *Replayer) Replay(ctx context.Context, goal Goal, each func(Step) error) error {
	linked, err := r.replay(ctx, goal, each)
	if linked {
		r.all, r.span = true, Span{}
		if err = r.rewind(ctx); err == nil {
			_, err = r.replay(ctx, goal, each)
		}
	}
	return err
}

// replay implements Replay, but stops before the change with which the result meets its first link,
// whose target the draft may have wrong.
func (r *Replayer) replay(ctx context.Context, goal Goal, each func(Step) error) (linked bool, err error) {
	for change, err := range r.draft.Changes(ctx, r.revision, goal.Revision) {
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
		if err != nil {
			return false, err
		}
		step := Step{Change: change.Change, Result: r.result, Concerned: change.Leap || slices.ContainsFunc(change.Writes, r.concerns)}
		if !step.Concerned && change.Revision != goal.Revision {
			continue // most changes are those of other watches, and handing one to the consumer costs more than this test
		}
		// A slow watch may still have changes in memory that a compaction has discarded since.
		if step.Concerned && change.Revision < r.session.Applied.Floor() {
			return false, r.session.CheckFloor(change.Revision)
		}
		allSeen := true
		if step.Concerned {
			step.Seen, allSeen = expelledAt(goal.Query, r.result, change.Effects().Expelled)
			step.Seen = slices.DeleteFunc(step.Seen, func(gone fsm.Expelled) bool { return r.span.omits(gone.Path) })
		}
		var before, after *tree.Tree
		if step.Concerned && (change.Revision != goal.Revision || !allSeen) {
			if before, after, err = r.redo(ctx, change); err != nil {
				return false, err
			}
		}
		if change.Revision == goal.Revision {
			step.Result = goal.Result
		} else if step.Concerned {
			slice := r.span.step(r.slice, before, after)
			if step.Result, err = r.next(ctx, change, within(r.slice, before), within(slice, after), goal.Values); err != nil {
				return false, err
			}
			if step.Result.Follows() && !r.all {
				r.revision = change.Revision - 1
				return true, nil
			}
			r.slice = slice
		}
		if !allSeen {
			t := transition{r.result, step.Result, !step.Result.Equal(r.result)}
			step.Seen = slices.DeleteFunc(step.Seen, func(gone fsm.Expelled) bool { return !t.sees(tree.Internals.NewRemoval(gone.Path, before, after)) })
		}
		if !goal.Coalesced {
			r.deltas.Shrink(0)
		}
		if !goal.Coalesced && !r.session.Live && step.Concerned && changeBytes(change) >= largeChange {
			if err := r.reserveDeltas(ctx, step.Result, func() int64 { return changeBytes(change) * deltaGrowth }); err != nil {
				return false, err
			}
		}
		r.result = step.Result
		if err := r.Await(func() error { return each(step) }); err != nil {
			return false, err
		}
	}
	return false, nil
}

// changeBytes estimates the size of a change. An opaque change does not show how much it has written.
func changeBytes(change history.Change) int64 {
	if change.Opaque {
		return history.MaxChangeBytes
	}
	return int64(change.Bytes())
}

// redo takes the draft through a change that concerns the result, and returns the trees around it.
func (r *Replayer) redo(ctx context.Context, change history.Change) (before, after *tree.Tree, _ error) {
	before, after = r.draft.Tree(), change.After
	if after != nil {
		r.draft.Adopt(after)
	} else if change.Leap {
		if err := r.draft.LeapTo(ctx, change.Revision); err != nil {
			return nil, nil, err
		}
		after = r.draft.Tree()
	} else {
		for _, write := range change.Writes {
			if r.concerns(write) {
				if err := r.draft.Redo(ctx, write); err != nil {
					return nil, nil, err
				}
			}
		}
		after = r.draft.Tree()
	}
	return before, after, nil
}

// next returns the result after a change, given the trees around it.
func (r *Replayer) next(ctx context.Context, change history.Change, before, after *tree.Tree, values bool) (*tree.Result, error) {
	result := r.result.Next(before, after)
	if r.unmeasured++; r.unmeasured%measureEvery != 1 && changeBytes(change) < largeChange {
		return result, nil
	}
	structure, value := tree.Internals.MemoryOfResult(result)
	if r.session.Live && value > 0 {
		structure = 0 // an incremental result shares nearly all of that with the registry's
	}
	if structure = max(structure, r.initial); values {
		structure += value + value/2 // the previous event's value is held too
	}
	r.memory.Shrink(structure)
	return result, r.memory.Grow(ctx, structure)
}
