package oracle

import (
	"maps"
	"slices"
	"time"
)

// lifetime is what bounds the life of one item, and what follows its removal.
type lifetime struct {
	path    Path
	ttl     time.Duration
	keepers []reference
	leave   []Clause
}

// reference names one item, and not a later one at the same path.
type reference struct {
	path Path
	id   int
}

// Expelled is an item that was removed by its lease or with its keeper.
type Expelled struct {
	Path   Path
	Reason string
	// Optional says that an ancestor was expelled in the same revision. A watch
	// reports the item only if the library happened to remove it first.
	Optional bool
}

func (d *draft) alive(r reference) bool {
	item := d.root.Get(r.path)
	return item != nil && item.id == r.id
}

// setLifetime applies expire, persist, keep-while or on-leave.
func (d *draft) setLifetime(o Clause, item *Item) (code string) {
	if item == nil {
		return NotFound
	}
	l := d.lifetimes[item.id]
	if !d.belowLevel9 && d.addsLifetime(o, l) && (d.inArray(o.Path) || d.inArray(o.Keeper)) {
		return WrongKind
	}
	l.path = o.Path
	switch o.Kind {
	case "expire":
		l.ttl = o.TTL
	case "persist":
		l.ttl, l.keepers = 0, nil
	case "on-leave":
		l.leave = o.Leave
	case "keep-while":
		keeper := d.root.Get(o.Keeper)
		if keeper == nil {
			return NotFound
		}
		others := slices.DeleteFunc(slices.Clone(l.keepers), func(r reference) bool { return slices.Equal(r.path, o.Keeper) })
		l.keepers = append(others, reference{o.Keeper, keeper.id})
	}
	d.lifetimes[item.id] = l
	return ""
}

// addsLifetime reports whether o gives an item with the lifetime l a rule that it does not have yet.
func (d *draft) addsLifetime(o Clause, l lifetime) bool {
	switch o.Kind {
	case "expire":
		return l.ttl == 0
	case "on-leave":
		return len(o.Leave) > 0 && len(l.leave) == 0
	case "keep-while":
		keeper := d.root.Get(o.Keeper)
		return keeper != nil && !slices.ContainsFunc(l.keepers, func(r reference) bool { return r.id == keeper.id })
	}
	return false
}

// inArray reports whether an ancestor of path is an array.
func (d *draft) inArray(path Path) bool {
	for n := range path {
		if d.root.Get(path[:n]).isArrayWithAnyGaps() {
			return true
		}
	}
	return false
}

// Leased returns the path of an item whose lease is no longer than limit, or nil.
func (s State) Leased(limit time.Duration) Path {
	for _, id := range slices.Sorted(maps.Keys(s.lifetimes)) {
		if l := s.lifetimes[id]; l.ttl > 0 && l.ttl <= limit {
			return l.path
		}
	}
	return nil
}

// Dependencies returns the paths of the keepers, and of the items that have a keeper
// or on-leave operations.
func (s State) Dependencies() (paths []Path) {
	for _, id := range slices.Sorted(maps.Keys(s.lifetimes)) {
		l := s.lifetimes[id]
		if len(l.leave)+len(l.keepers) > 0 {
			paths = append(paths, l.path)
		}
		for _, keeper := range l.keepers {
			paths = append(paths, keeper.path)
		}
	}
	return paths
}

// Lasting returns the operations that recreate all lifetimes and quotas, in any order.
func (s State) Lasting() (operations []Clause) {
	for _, l := range s.lifetimes {
		if l.ttl > 0 {
			operations = append(operations, Clause{Kind: "expire", Path: l.path, TTL: l.ttl})
		}
		for _, keeper := range l.keepers {
			operations = append(operations, Clause{Kind: "keep-while", Path: l.path, Keeper: keeper.path})
		}
		if len(l.leave) > 0 {
			operations = append(operations, Clause{Kind: "on-leave", Path: l.path, Leave: l.leave})
		}
	}
	for _, quota := range s.quotas {
		if quota.Quota != (Usage{}) {
			operations = append(operations, quota)
		}
	}
	return operations
}

// Expire returns the outcome of the expiry of the lease of an existing item.
// belowLevel9 is as in [Transaction].
func (s State) Expire(path Path, revision uint64, belowLevel9 bool) Outcome {
	d := s.draft(revision)
	d.belowLevel9 = belowLevel9
	d.remove(path)
	return d.finish(s, Outcome{Reasons: []string{"lease"}, Expelled: []Expelled{{Path: path, Reason: "lease"}}})
}

// finish applies the consequences of removals, and completes the outcome.
func (d *draft) finish(before State, outcome Outcome) Outcome {
	ids := slices.Sorted(maps.Keys(d.lifetimes))
	kept := d.removeKept(ids)
	for _, path := range kept {
		above := func(other Path) bool { return len(other) < len(path) && path.Within(other) }
		outcome.Expelled = append(outcome.Expelled, Expelled{path, "keeper", slices.ContainsFunc(kept, above)})
	}
	if len(kept) > 0 {
		outcome.Reasons = append(outcome.Reasons, "keeper")
	}
	for _, id := range ids {
		if l := d.lifetimes[id]; !d.alive(reference{l.path, id}) {
			delete(d.lifetimes, id)
			d.leave(l.leave)
		}
	}
	outcome.State = State{root: d.root, lastID: d.lastID, lifetimes: d.lifetimes, quotas: d.quotas}
	outcome.Changed = d.root != before.root
	return outcome
}

// removeKept removes the items that have lost a keeper, transitively, and returns
// their paths.
func (d *draft) removeKept(ids []int) (removed []Path) {
	waiting := slices.DeleteFunc(slices.Clone(ids), func(id int) bool { return !d.alive(reference{d.lifetimes[id].path, id}) })
	orphaned := func(id int) bool {
		return slices.ContainsFunc(d.lifetimes[id].keepers, func(r reference) bool { return !d.alive(r) })
	}
	for at := slices.IndexFunc(waiting, orphaned); at >= 0; at = slices.IndexFunc(waiting, orphaned) {
		path := d.lifetimes[waiting[at]].path
		d.remove(path)
		removed, waiting = append(removed, path), slices.Delete(waiting, at, at+1)
	}
	return removed
}

// leave applies all the on-leave operations of one item, or none. From level 9 on, it skips those whose item is missing.
func (d *draft) leave(operations []Clause) {
	root := d.root
	for _, operation := range operations {
		_, code := d.operate(operation)
		if code != "" && (code != NotFound || d.belowLevel9) {
			d.root = root
			return
		}
	}
}
