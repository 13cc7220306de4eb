package watch

import (
	"slices"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A subscriber keeps an automatic deletion until its next event, which may never come. It therefore keeps
// only those that concern its result: otherwise an idle watch would grow with the expiries of other items.
//
// Whether an item passed a filter depends on the tree at the time of its deletion. The results before and
// after a pass do not show that, because an item can enter the result and expire within one pass.

// transition is the results of a query before and after one or more changes.
type transition struct {
	before, next *tree.Result
	changed      bool
}

// sees reports whether a deletion by one of the changes concerns the result.
func (t transition) sees(removal *tree.Removal) bool {
	certain, possible := tree.Internals.SeesRemoval(t.before, removal)
	if certain || !t.changed {
		return certain
	}
	_, later := tree.Internals.SeesRemoval(t.next, removal)
	return possible || later
}

// relates reports whether a deleted item was at the path of a query, or was its descendant or ancestor.
// included reports that the result had the item, which is known without the trees for a whole subtree.
func relates(path tree.Path, result *tree.Result, gone fsm.Expelled) (related, included bool) {
	inside := gone.Path.HasPrefix(path)
	return inside || path.HasPrefix(gone.Path), inside && result.Item().Exists()
}

// expelledAt returns the deleted items that relate to the path of query. all reports that the result included each of them.
func expelledAt(query tree.Query, result *tree.Result, expelled []fsm.Expelled) (at []fsm.Expelled, all bool) {
	if len(expelled) == 0 {
		return nil, true
	}
	path, all := query.Path(), true
	for _, gone := range expelled {
		if related, included := relates(path, result, gone); related {
			at, all = append(at, gone), all && included
		}
	}
	return at, all
}

// prepareExpelled readies q, which has its transition, for distributeExpelled. It clears q.expelling if
// no subscriber can keep a deletion, which saves asking the result about each one.
func (q *watchedQuery) prepareExpelled() {
	before, next, consumed := q.transition.before, q.transition.next, false
	for s := range q.subscribers {
		// A subtree includes every deletion below its path, also if its slice does not.
		consumed = consumed || !s.options.index && (q.transition.changed || !s.Narrowed())
		if s.taken == nil || s.taken.Load() == before || s.taken.Load() == next {
			continue
		}
		if q.lagging == nil {
			q.lagging = make(map[*LastResult][]fsm.Expelled)
		}
		q.lagging[s.taken] = nil
	}
	q.expelling = consumed && (!q.unseen() || q.lagging != nil)
	if q.expelling {
		q.path = q.query.Path()
	}
}

// distributeExpelled gives the subscribers the automatic deletions after the tree old that concern their results.
// The queries that those changes may affect must have their transition.
func (r *Registry) distributeExpelled(segments []applied.Segment, old *tree.Tree) {
	trees := passTrees{tree: old}
	var queries []*watchedQuery
	for _, segment := range segments {
		for change := range segment.Changes() {
			if change.Revision <= old.Revision() {
				continue
			}
			queries = queries[:0]
			trees.begin()
			for _, write := range change.Writes {
				needed := false
				r.mu.matcher.Concerned(write, func(q *watchedQuery) {
					needed = needed || q.expelling
					if q.expelling && len(change.Effects().Expelled) > 0 && q.distributed != change.Revision {
						q.distributed, queries = change.Revision, append(queries, q)
					}
				})
				if needed {
					trees.writes = append(trees.writes, write)
				}
			}
			if change == segment.Last() {
				trees.after = segment.After
			}
			for _, gone := range change.Effects().Expelled {
				addExpelled(queries, gone, &trees)
			}
		}
	}
}

// addExpelled gives one deletion to the queries that it concerns. They share the lookups of its path.
func addExpelled(queries []*watchedQuery, gone fsm.Expelled, trees *passTrees) {
	var removal *tree.Removal
	for _, q := range queries {
		removal = q.addExpelled(gone, trees, removal)
	}
}

// addExpelled gives one deletion to q if it concerns q. It returns removal, which it computes if that is nil and needed.
func (q *watchedQuery) addExpelled(gone fsm.Expelled, trees *passTrees, removal *tree.Removal) *tree.Removal {
	related, seen := relates(q.path, q.transition.before, gone)
	if !related {
		return removal
	}
	if !seen {
		if removal == nil {
			removal = tree.Internals.NewRemoval(gone.Path, trees.beforeChange(), trees.afterChange())
		}
		seen = q.transition.sees(removal)
	}
	if seen {
		q.seen = appendExpelled(q.seen, gone)
	}
	for taken, kept := range q.lagging {
		keep := seen
		if !keep { // the item may have left the result, which the consumer does not know yet
			keep, _ = tree.Internals.SeesRemoval(taken.Load(), removal)
		}
		if keep {
			q.lagging[taken] = appendExpelled(kept, gone)
		}
	}
	return removal
}

// appendExpelled appends gone, and keeps at least the last maxExpelled deletions. It drops older ones in bulk.
func appendExpelled(kept []fsm.Expelled, gone fsm.Expelled) []fsm.Expelled {
	if len(kept) == 2*maxExpelled {
		kept = slices.Delete(kept, 0, maxExpelled)
	}
	return append(kept, gone)
}

// expelledFor returns the deletions of the current pass that s keeps.
func (q *watchedQuery) expelledFor(s *Subscriber) []fsm.Expelled {
	if s.options.index {
		return nil
	}
	kept, lags := q.lagging[s.taken]
	if !lags {
		kept = q.seen
	}
	return kept[max(0, len(kept)-maxExpelled):]
}

// passTrees provides the trees around each change of a pass. It replays writes only on demand, and only
// since the last published tree.
type passTrees struct {
	// writes lead from tree to the end of the current change. The first earlier of them precede that change.
	tree    *tree.Tree
	writes  []tree.Write
	earlier int
	// after is the tree after the current change, or nil if it is not known yet.
	after *tree.Tree
}

// begin moves on to the next change.
func (p *passTrees) begin() {
	if p.after != nil {
		p.tree, p.writes, p.after = p.after, p.writes[:0], nil
	}
	p.earlier = len(p.writes)
}

func (p *passTrees) beforeChange() *tree.Tree {
	if p.earlier > 0 {
		p.tree = redo(p.tree, p.writes[:p.earlier])
		p.writes, p.earlier = slices.Delete(p.writes, 0, p.earlier), 0
	}
	return p.tree
}

func (p *passTrees) afterChange() *tree.Tree {
	if p.after == nil {
		before := p.beforeChange()
		p.after = redo(before, p.writes)
	}
	return p.after
}

func redo(t *tree.Tree, writes []tree.Write) *tree.Tree {
	edit := t.Edit()
	for _, write := range writes {
		tree.Internals.Redo(edit, write)
	}
	return edit.Tree()
}
