package watch

import (
	"cmp"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// removal is an automatic deletion that a router gives to the queries of the entries that it has changed.
type removal struct {
	gone fsm.Expelled
	// revision and position are its place in the order of deletions.
	revision uint64
	position int
	trees    *passTrees
	// lookups is shared by the queries, once one has needed it.
	lookups *tree.Removal
}

// removals finds the automatic deletions of one change by entry. One change can expire thousands of entries of as many routes.
type removals struct {
	all []*removal
	// byPath lists the deletions by the path of their entry, or by their own if they are above the entries.
	byPath map[string][]*removal
}

func newRemovals(change routedChange) (r removals) {
	if len(change.Effects().Expelled) == 0 {
		return r
	}
	trees := &passTrees{tree: change.before, after: change.after}
	for i, gone := range change.Effects().Expelled {
		r.all = append(r.all, &removal{gone: gone, revision: change.Revision, position: i, trees: trees})
	}
	return r
}

// of returns the deletions of an entry, of its descendants and of its ancestors. All entries must have the same depth.
func (r *removals) of(entry tree.Path) (found []*removal) {
	if r.all == nil {
		return nil
	}
	if r.byPath == nil {
		r.byPath = make(map[string][]*removal, len(r.all))
		for _, one := range r.all {
			path := one.gone.Path[:min(len(one.gone.Path), len(entry))].String()
			r.byPath[path] = append(r.byPath[path], one)
		}
	}
	for depth := range entry {
		found = append(found, r.byPath[entry[:depth+1].String()]...)
	}
	return found
}

// above returns the deletions of the item at p and of its ancestors.
func (r *removals) above(p tree.Path) []*removal {
	return slices.DeleteFunc(slices.Clone(r.all), func(one *removal) bool { return !p.HasPrefix(one.gone.Path) })
}

// addRemovals is like distributeExpelled for the deletions that a router has given to q.
func (q *watchedQuery) addRemovals() {
	slices.SortFunc(q.removals, func(a, b *removal) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), a.position-b.position)
	})
	for _, one := range slices.Compact(q.removals) {
		one.lookups = q.addExpelled(one.gone, one.trees, one.lookups)
	}
}
