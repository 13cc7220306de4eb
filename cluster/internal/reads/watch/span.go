package watch

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/tree"
)

// Span is what the registry knows of a subscriber's route between a past revision and an update. It lets
// a Replayer skip the other entries. The zero Span knows nothing.
type Span struct {
	// from and to are the slices at both ends. from is nil for a watch that resumes.
	from, to *tree.Slice
	// If listed is set, entries has all that have changed meanwhile and were on the route at some time.
	entries []tree.Path
	listed  bool
	// quiet is a revision up to which none of them has changed, or 0.
	quiet uint64
}

// maxListed is the number of entries beyond which the history reads the whole collection faster.
const maxListed = 64

// Unchanged reports that no change within the span concerns the subscriber.
func (s Span) Unchanged() bool { return s.listed && len(s.entries) == 0 }

// Span returns the span from the revision after to an update of s. It may read the history.
func (r *Registry) Span(ctx context.Context, session *history.Session, s *Subscriber, update Update, after uint64) Span {
	span := Span{to: update.to}
	if after == update.UnchangedUntil {
		span.from = update.from
	}
	if span.to == nil {
		return span
	}
	entries, known := r.departed(ctx, session, s.route, after)
	if !known {
		return span
	}
	s.route.Changes(within(span.from, noItems), span.to.Tree, func(entry tree.Path, _, _ uint64) {
		if item, exists := span.to.Tree.Get(entry); exists && item.Newest() > after && len(entries) <= maxListed {
			entries = append(entries, slices.Clone(entry))
		}
	})
	if len(entries) <= maxListed {
		slices.SortFunc(entries, slices.Compare)
		span.entries, span.listed = slices.CompactFunc(entries, tree.Path.Equal), true
	}
	if len(span.entries) > 0 {
		span.quiet = session.UnchangedUntil(after, span.entries)
	}
	return span
}

// step returns the slice of the tree after, given that of the tree before. If the span lists its entries, the trees need only have those.
func (s Span) step(slice *tree.Slice, before, after *tree.Tree) *tree.Slice {
	switch {
	case slice == nil || s.to == nil:
		return nil
	case s.listed:
		return slice.With(after, s.entries)
	}
	return slice.Next(before, after)
}

// omits reports whether the item at p is apart from the entries that the span lists.
func (s Span) omits(p tree.Path) bool {
	return s.listed && !slices.ContainsFunc(s.entries, func(entry tree.Path) bool { return entry.HasPrefix(p) || p.HasPrefix(entry) })
}
