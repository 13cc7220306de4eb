package watch

import (
	"cmp"
	"context"
	"slices"

	"example.com/gstate/tree"
)

// A router builds an index after scansPerIndex of its routes have each skipped at least longScan entries.
// By then, the scans have cost about as much as the index does. An index of sets waits for a scan for each key of an entry.
const scansPerIndex, longScan = 8, 256

// routerIndex has the entries of a router by value. It only makes watches start sooner, so it yields its memory to them.
type routerIndex struct {
	holding
	// byKey serves an axis with ManyKeys. Any other has query and result, which take less memory.
	byKey  *keyIndex
	query  tree.Query
	result *tree.Result
}

// narrowInTurn gives rt its slice. Only one route of a router at a time scans the collection, so that the
// others can use the index that it may build.
func (r *Registry) narrowInTurn(ctx context.Context, rt *route) error {
	x := rt.router
	if err := x.opening.take(ctx); err != nil {
		return err
	}
	if t, found := r.lookUp(rt); t != nil {
		x.opening.end()
		r.buildSlice(rt, t, found)
		return nil
	}
	defer x.opening.end()
	t, indexes := r.IndexedAt(x.path)
	t = cmp.Or(t, r.states.Tree())
	if r.buildSlice(rt, t, candidates{indexes: indexes}) >= longScan {
		if x.scans++; x.scans%scansPerIndex == 0 && x.scans >= x.axis.KeysPerEntry(t) {
			r.buildIndex(x)
		}
	}
	return nil
}

// candidates tells where to look for the entries of a route.
type candidates struct {
	indexes []tree.Index
	// If listed is set, entries includes all that are on the route.
	entries []tree.Path
	listed  bool
	// most reports that the route has too many entries for a slice; see route.isMost.
	most bool
}

// buildSlice gives rt its slice of t if that saves work, and returns how many entries it has skipped for it.
func (r *Registry) buildSlice(rt *route, t *tree.Tree, found candidates) (skipped int) {
	// Only routes with several keys can share entries. The first key is that of the links.
	if !found.most && !found.listed && len(rt.Keys) > 2 && !rt.Indexed(t, found.indexes) {
		found, skipped = rt.scan(t)
	}
	if found.most {
		return 0
	}
	var slice *tree.Slice
	if found.listed {
		slice, _ = rt.Slice(noItems, nil)
		slice = slice.Emptied(t).With(t, found.entries)
	} else {
		slice, skipped = rt.Slice(t, found.indexes)
	}
	r.attach(rt, slice, t)
	return skipped
}

// fewEntries is how many entries say nothing about a route's share of a collection that may still grow.
// fewSharedEntries takes its place for a set or an "or", where a whole crowd often has the same entries, such as the public ones.
const fewEntries, fewSharedEntries = 1024, 128

// isMost reports whether rt has too many of the entries of its collection for a slice. A slice doubles the cost of their
// changes, which outweighs what it saves on the others.
func (rt *route) isMost(own, all int) bool {
	if rt.ManyKeys {
		return own > max(all/2, fewSharedEntries)
	}
	return own > max(all/2, fewEntries)
}

// scan finds the entries of t that are on rt, and counts the others. It stops listing once most entries so far are on rt.
func (rt *route) scan(t *tree.Tree) (found candidates, skipped int) {
	own := 0
	found.listed = true
	rt.Changes(noItems, t, func(entry tree.Path, _, key uint64) {
		if lacks(rt.Keys, key) {
			skipped++
			return
		}
		own++
		found.listed = found.listed && !rt.isMost(own, own+skipped)
		if found.listed {
			found.entries = append(found.entries, slices.Clone(entry))
		}
	})
	found.most = rt.isMost(own, own+skipped)
	return found, skipped
}

// lookUp returns the registry's tree with what the router's index has for rt, or nil if there is no index.
func (r *Registry) lookUp(rt *route) (*tree.Tree, candidates) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch index := rt.router.index; {
	case index == nil:
		return nil, candidates{}
	case index.byKey != nil && rt.isMost(index.byKey.count(rt.Keys), index.byKey.entries):
		return r.mu.tree, candidates{most: true}
	case index.byKey != nil:
		entries, err := index.byKey.find(rt.Keys)
		return r.mu.tree, candidates{entries: entries, listed: err == nil}
	default:
		return r.mu.tree, candidates{indexes: []tree.Index{tree.IndexOf(index.result, r.mu.tree)}}
	}
}

// fillIndex makes a new index reflect t, and reports whether that was possible. It needs no mutex.
func (r *Registry) fillIndex(x *router, index *routerIndex, t *tree.Tree) bool {
	if x.axis.ManyKeys {
		index.byKey = newKeyIndex(x.axis, x.path)
		return r.advanceKeyIndex(index, noItems, t) == nil
	}
	index.query = x.axis.IndexQuery()
	if tree.Internals.MayFollowLinks(index.query, t) || index.job.TryPromise(tree.Internals.ResultMemory(index.query, t), 0) != nil {
		return false
	}
	index.result = index.query.Result(t)
	return true
}

// advanceKeyIndex updates index.byKey, which is unusable after an error.
func (r *Registry) advanceKeyIndex(index *routerIndex, old, new *tree.Tree) error {
	return index.byKey.update(old, new, func(bytes int64) error { return r.tryCharge(&index.holding, bytes, 0, false) })
}

// buildIndex gives x an index, if the memory for that is free. The caller has the turn of x.
func (r *Registry) buildIndex(x *router) {
	t, index := r.states.Tree(), &routerIndex{job: r.account.BeginCache()}
	if !r.fillIndex(x, index, t) {
		index.job.End()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.advanceLocked()
	if x.index = index; x.match == nil { // no route has a slice, so nothing would update the index
		x.dropIndex()
	}
	r.advanceIndex(x, t, now)
}

// advanceIndex updates the index of x, if there is one. It drops an index that no longer fits or is no longer incremental.
func (r *Registry) advanceIndex(x *router, old, new *tree.Tree) {
	index := x.index
	if index == nil {
		return
	}
	if index.byKey != nil {
		if index.takeShed() != nil || r.advanceKeyIndex(index, old, new) != nil {
			x.dropIndex()
		}
		return
	}
	if cmp.Or(index.takeShed(), checkGrowth(&index.holding, index.query, old, new)) != nil {
		x.dropIndex()
		return
	}
	index.result = index.result.Next(old, new)
	bytes, _ := tree.Internals.MemoryOfResult(index.result)
	if index.result.Follows() || index.result.Err() != nil || r.tryCharge(&index.holding, bytes, 0, false) != nil {
		x.dropIndex()
	}
}

// dropIndex frees the index of x, and reports whether there was one.
func (x *router) dropIndex() bool {
	if x.index == nil {
		return false
	}
	x.index.job.End()
	x.index = nil
	return true
}
