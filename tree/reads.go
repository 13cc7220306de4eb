package tree

import (
	"context"
	"slices"
)

// Reads returns the roots of the subtrees of t that q reads: the query's own path,
// the paths it reads through "#", and the targets of the links it follows. A caller
// authorized to read all of them may see the result. Evaluation stops after work
// units, counted as in [Query.EvalWithin]; the list then covers only the links
// followed so far.
func (q Query) Reads(t *Tree, work int) []Path {
	return q.Evaluate(context.Background(), t, work).Reads()
}

// Reads returns the roots of the subtrees that r depends on, as [Query.Reads] does
// for the tree of r.
func (r *Result) Reads() []Path {
	if r.afresh == nil {
		return r.query.named()
	}
	return slices.Concat(r.query.named(), r.afresh.followed)
}

// named returns the paths that q reads in any tree: its own path, then those read through "#".
func (q Query) named() []Path {
	paths := []Path{q.Path()}
	var anchors pointList
	anchors.addAnchors(q.shape)
	for _, p := range anchors.points {
		if !p.path.HasPrefix(q.at) {
			paths = append(paths, p.path)
		}
	}
	return paths
}
