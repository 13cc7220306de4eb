package oracle

import "slices"

// Delta is one entry of the "changes" of a watch event. Old or New is nil where
// the part is missing.
type Delta struct {
	Path     Path
	Old, New *Value
}

// Deltas returns the parts of the result that differ between two states, sorted by
// path. The query must not follow links or use the anchor. Parts that only moved
// in an ordered result are left out.
func Deltas(q Query, before, after State) []Delta {
	d := differ{before: before, after: after}
	d.compare(q.Path, q.Shape, before.Get(q.Path), after.Get(q.Path))
	slices.SortFunc(d.deltas, func(a, b Delta) int { return a.Path.compare(b.Path) })
	return d.deltas
}

type differ struct {
	before, after State
	deltas        []Delta
}

func (d *differ) add(path Path, was, is *Value) {
	if !Equal(was, is) {
		d.deltas = append(d.deltas, Delta{path, was, is})
	}
}

func optional(v any, exists bool) *Value {
	if !exists {
		return nil
	}
	return &Value{v}
}

func (d *differ) compare(path Path, shape *Shape, a, b *Item) {
	switch {
	case a == b:
	case a == nil || b == nil || a.IsLeaf() || b.IsLeaf() || shape == nil && a.IsArray() != b.IsArray() || shape != nil && shape.Form == Count:
		d.add(path, optional(d.before.eval(a, shape)), optional(d.after.eval(b, shape)))
	case shape == nil:
		for key, child := range a.children {
			d.compare(path.Child(key), nil, child, b.children[key])
		}
		for key, child := range b.children {
			if a.children[key] == nil {
				d.compare(path.Child(key), nil, nil, child)
			}
		}
	case shape.Form == Fields:
		for key, inner := range shape.Fields {
			d.compare(path.Child(key), inner, a.children[key], b.children[key])
		}
	default:
		byKey := map[string]Delta{}
		for _, p := range d.before.parts(a, shape) {
			byKey[p.key] = Delta{Path: p.path, Old: &Value{p.value}}
		}
		for _, p := range d.after.parts(b, shape) {
			byKey[p.key] = Delta{p.path, byKey[p.key].Old, &Value{p.value}}
		}
		for _, delta := range byKey {
			d.add(path.Child(delta.Path...), delta.Old, delta.New)
		}
	}
}
