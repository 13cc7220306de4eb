package tree

import (
	"slices"
	"strings"
)

// SearchCheck validates searches against the entries that have changed since they were made. Its results and its work
// depend only on the items and their revisions, and not on their layout in memory: an entry costs work only if it has
// changed. Replicas accept or reject commands by both, so the rules of a released feature level must never change.
//
// The draft must not change while a SearchCheck is in use.
//
// It is exported for gstate's own packages.
type SearchCheck struct {
	// Work is the remaining budget of all searches, in the units of [Query.EvalWithin].
	Work int
	// changed caches the results of changedEntries. The pages that it visits in vain cost no work, so the searches of
	// one transaction must not each visit them.
	changed map[changesKey][]*record
}

type changesKey struct {
	entries Item
	since   uint64
}

// Unchanged reports whether a search of the item at p, which was made at the revision since, still has the same result
// in the draft. It may report false although it has, and always does so if the work exceeds the budget.
//
// It is exported for gstate's own packages.
func (c *SearchCheck) Unchanged(draft *Edit, p Path, s *Searched, since uint64) bool {
	entries, _ := draft.Get(p)
	if since > draft.revision || entries.Kind() != Object {
		return false
	}
	if entries.Newest() <= since {
		return true
	}
	for _, key := range s.Found {
		entry, exists := entries.Child(key)
		if !exists || entry.Newest() > since {
			return false
		}
	}
	which := s.Filter.outermost()
	operands, e := which.where.appendOperands(nil), &evaluation{root: draft.root, meter: limit(c.Work)}
	affected := c.anyChanged(e, entries, since, which.match, func(entry *record) bool {
		if s.OnlySpelling {
			return slices.ContainsFunc(operands, func(o operand) bool { return e.meetsOtherCase(Item{rec: entry}, o) })
		}
		return s.covers(entry.key) && e.mayMatch(entry, which.where, operands)
	})
	c.Work = max(e.left, 0)
	return !affected && e.left >= 0
}

// anyChanged reports whether test holds for a changed descendant of parent that matches p, or for a changed child if p
// is empty. It also reports true if the work is exhausted, or for a change at a "**".
func (c *SearchCheck) anyChanged(e *evaluation, parent Item, since uint64, p pattern, test func(*record) bool) bool {
	return slices.ContainsFunc(c.changedEntries(parent, since), func(child *record) bool {
		switch {
		case !e.spend(1) || !e.step(keySteps(child.key)) || len(p) > 0 && p[0].wild == anyKeys:
			return true
		case len(p) > 0 && p[0].wild == oneKey && p[0].key != child.key:
			return false
		case len(p) > 1:
			return !child.isLeaf() && c.anyChanged(e, Item{rec: child}, since, p[1:], test)
		}
		return test(child)
	})
}

// changedEntries returns the children of entries that have changed after since, in key order. It stops once they are
// more than the budget can pay for.
func (c *SearchCheck) changedEntries(entries Item, since uint64) []*record {
	key := changesKey{entries, since}
	changed, known := c.changed[key]
	if known {
		return changed
	}
	entries.walkNewer(since, func(entry *record) bool {
		changed = append(changed, entry)
		return len(changed) <= c.Work
	})
	if c.changed == nil {
		c.changed = make(map[changesKey][]*record)
	}
	c.changed[key] = changed
	return changed
}

// walkNewer is like page.walkNewer for the children of i.
func (i Item) walkNewer(since uint64, yield func(*record) bool) {
	if i.isPaged() {
		i.rec.contents.root().walkNewer(since, yield)
		return
	}
	for _, child := range i.Children() {
		if child.Newest() > since && !yield(child.record()) {
			return
		}
	}
}

// mayMatch reports whether a typed search with the untyped filter where, which has the given operands, can select entry.
func (e *evaluation) mayMatch(entry *record, where condition, operands []operand) bool {
	return slices.ContainsFunc(operands, func(o operand) bool { return e.mayMisread(Item{rec: entry}, o) }) || where.holds(e, entry)
}

// mayMisread reports whether the search could read another value for o than its untyped filter does. That is so if item
// has a key of o in another case, which a Go type reads, or if o meets a link, whose target the transaction may have
// written. It also reports true if the work is exhausted.
func (e *evaluation) mayMisread(item Item, o operand) bool {
	if e.meetsOtherCase(item, o) {
		return true
	}
	for _, name := range o.path {
		if item.Kind() == Link {
			return true
		}
		item, _ = item.Child(name)
	}
	return !o.key && item.HasLinks()
}

// meetsOtherCase reports whether item has a key of o in another case, or the work is exhausted.
func (e *evaluation) meetsOtherCase(item Item, o operand) bool {
	if !e.step(1) {
		return true
	}
	for _, name := range o.path {
		if !e.step((1 + item.Len()) * keySteps(name)) {
			return true
		}
		for key := range item.Children() {
			if key != name && strings.EqualFold(key, name) {
				return true
			}
		}
		item, _ = item.Child(name)
	}
	return false
}
