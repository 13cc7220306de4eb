package tree

import "slices"

// Reads returns the roots of the subtrees of t that q reads: the query's own path,
// the paths it reads through "#", and the targets of the links it follows. A caller
// authorized to read all of them may see the result. Evaluation stops after work
// units, counted as in [Query.EvalWithin]; the list then covers only the links
// followed so far.
func (q Query) Reads(t *Tree, work int) []Path {
	var followed []Path
	e := evaluation{root: t.root, limited: true, left: work, followed: &followed}
	e.query(q)
	return slices.Concat(q.named(), followed)
}

// Reads returns the roots of the subtrees that r depends on, as [Query.Reads] does
// for the tree of r.
func (r *Result) Reads() []Path {
	if r.afresh == nil {
		return r.query.named()
	}
	return slices.Concat(r.query.named(), r.afresh.followed)
}

// named returns the paths that q reads whatever stands there: the first is its own.
func (q Query) named() []Path {
	paths := []Path{q.Path()}
	for _, p := range q.shape.appendPoints(nil, q.at) {
		if !p.path.HasPrefix(q.at) {
			paths = append(paths, p.path)
		}
	}
	return paths
}
