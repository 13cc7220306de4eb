package watch

import (
	"cmp"
	"context"

	"example.com/gstate/tree"
)

// A router builds an index after scansPerIndex of its routes have each skipped at least longScan entries.
// By then, the scans have cost about as much as the index does.
const scansPerIndex, longScan = 8, 256

// routerIndex has the entries of a router by value. It only makes watches start sooner, so it yields its memory to them.
type routerIndex struct {
	holding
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
	t, indexes := r.indexOf(x)
	if t != nil {
		x.opening.end()
		slice, _ := rt.Slice(t, indexes)
		r.attach(rt, slice, t)
		return nil
	}
	defer x.opening.end()
	t, indexes = r.Indexed()
	t = cmp.Or(t, r.states.Tree())
	slice, skipped := rt.Slice(t, indexes)
	if r.attach(rt, slice, t); skipped >= longScan {
		if x.scans++; x.scans%scansPerIndex == 0 {
			r.buildIndex(x)
		}
	}
	return nil
}

// indexOf returns the registry's tree with the index of x, or nil if x has none.
func (r *Registry) indexOf(x *router) (*tree.Tree, []tree.Index) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x.index == nil {
		return nil, nil
	}
	return r.mu.tree, []tree.Index{tree.IndexOf(x.index.result, r.mu.tree)}
}

// buildIndex gives x an index, if the memory for that is free. The caller has the turn of x.
func (r *Registry) buildIndex(x *router) {
	t, index := r.states.Tree(), &routerIndex{holding: holding{job: r.account.Begin()}, query: x.axis.IndexQuery()}
	if index.query.MayFollowLinks(t) || index.job.Retain(index.query.ResultMemory(t)) != nil {
		index.job.End()
		return
	}
	index.result = index.query.Result(t)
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
	if cmp.Or(index.takeShed(), checkGrowth(&index.holding, index.query, old, new)) != nil {
		x.dropIndex()
		return
	}
	index.result = index.result.Next(old, new)
	bytes, _ := index.result.Memory()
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
