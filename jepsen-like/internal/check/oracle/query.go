package oracle

import (
	"cmp"
	"slices"
	"strings"
)

// Query is a shape that is evaluated at a path.
type Query struct {
	Path  Path   `json:"path"`
	Shape *Shape `json:"shape,omitempty"`
}

// Form is what a shape returns for an array or object.
type Form string

// The forms of a shape.
const (
	Leaves Form = "leaves"
	Fields Form = "fields"
	Keys   Form = "$key"
	Count  Form = "$count"
	Each   Form = "each"
)

// Anchor is the field that stands for the root of the tree.
const Anchor = "#"

// Shape says what to read of an item. A nil Shape reads the whole value.
type Shape struct {
	Form   Form              `json:"form"`
	Fields map[string]*Shape `json:"fields,omitempty"`
	Each   *Shape            `json:"each,omitempty"`
	Select *Selection        `json:"select,omitempty"`
}

// Selection chooses and orders the children for Keys, Count and Each. It must
// not be empty.
type Selection struct {
	// Match is a pattern other than "*", in which "*" and "**" are wildcards.
	Match  []string   `json:"match,omitempty"`
	Where  *Filter    `json:"where,omitempty"`
	Order  []Ordering `json:"order,omitempty"`
	After  *Cursor    `json:"after,omitempty"`
	Offset int        `json:"offset,omitempty"`
	Limit  *int       `json:"limit,omitempty"`
	Keyed  bool       `json:"keyed,omitempty"`
}

// Operand is the key of a child, or the value at a path below it.
type Operand struct {
	Key  bool `json:"key,omitempty"`
	Path Path `json:"path,omitempty"`
}

// String returns the operand as the JSON form of a query has it.
func (o Operand) String() string {
	text := o.Path.String()
	switch {
	case o.Key:
		return "$key"
	case strings.HasPrefix(text, "$"):
		return quote(o.Path[0]) + strings.TrimPrefix(text, o.Path[:1].String())
	}
	return text
}

// Position returns the value of "after" for the selection's cursor.
func (s *Selection) Position() (position []any) {
	for _, v := range s.After.Values {
		position = append(position, v.V)
	}
	if s.Match != nil {
		return append(position, s.After.Path.String())
	}
	return append(position, s.After.Path[0])
}

// Ordering is one sort key.
type Ordering struct {
	By         Operand `json:"by"`
	Descending bool    `json:"descending,omitempty"`
}

// Cursor is the position after which a page starts. An array among the Values
// stands for a missing value.
type Cursor struct {
	Values []Value `json:"values"`
	Path   Path    `json:"path"`
}

// Filter is a test of an operand, or with "$and", "$or" and "$not" of other filters.
type Filter struct {
	Operator string   `json:"operator"`
	Operand  Operand  `json:"operand,omitzero"`
	Value    Value    `json:"value,omitzero"`
	Of       []Filter `json:"of,omitempty"`
}

// maxHops is the longest chain of links that a query follows.
const maxHops = 64

// Eval returns the result of a query, and whether there is one.
func (s State) Eval(q Query) (result any, exists bool) { return s.eval(s.Get(q.Path), q.Shape) }

// follow returns the item that a chain of links leads to, or nil.
func (s State) follow(item *Item) *Item {
	for hops := 0; item != nil && hops <= maxHops; hops++ {
		link, isLink := item.leaf.(Link)
		if !isLink {
			return item
		}
		item = s.Get(link.Path())
	}
	return nil
}

func (s State) eval(item *Item, shape *Shape) (any, bool) {
	if shape != nil {
		item = s.follow(item)
	}
	switch {
	case item == nil:
		return nil, false
	case shape == nil || item.IsLeaf():
		return item.Value(), true
	case shape.Form == Count:
		return int64(len(s.choose(item, shape.Select))), true
	}
	list, object := []any{}, map[string]any{}
	for _, p := range s.parts(item, shape) {
		list, object[p.key] = append(list, p.value), p.value
	}
	if shape.Form == Leaves || shape.Form == Fields || shape.Select != nil && shape.Select.Keyed {
		return object, true
	}
	return list, true
}

// part is one element or member of a result.
type part struct {
	key   string
	path  Path
	item  *Item
	value any
	// position is the part's sort key, with nil for a missing value.
	position []*Value
}

// parts returns the elements or members of the result for an array or object.
func (s State) parts(item *Item, shape *Shape) (parts []part) {
	candidates := s.choose(item, shape.Select)
	if _, anchored := shape.Fields[Anchor]; anchored {
		candidates = append(candidates, part{key: Anchor, item: s.root})
	}
	for _, p := range candidates {
		exists := false
		switch shape.Form {
		case Leaves:
			if target := s.follow(p.item); target.IsLeaf() {
				p.value, exists = target.leaf, true
			}
		case Keys:
			p.value, exists = p.key, s.follow(p.item) != nil
		case Each:
			p.value, exists = s.eval(p.item, shape.Each)
		case Fields:
			if inner, wanted := shape.Fields[p.key]; wanted {
				p.value, exists = s.eval(p.item, inner)
			}
		}
		if exists {
			parts = append(parts, p)
		}
	}
	return parts
}

// choose returns the selected children or descendants of an item, in order.
func (s State) choose(item *Item, selection *Selection) (chosen []part) {
	if selection != nil && selection.Match != nil {
		walk(item, nil, func(path Path, below *Item) {
			if len(path) > 0 && matches(selection.Match, path) {
				chosen = append(chosen, part{key: path.String(), path: path, item: below})
			}
		})
	} else {
		for _, key := range item.Keys() {
			chosen = append(chosen, part{key: key, path: Path{key}, item: item.children[key]})
		}
	}
	if selection == nil {
		return chosen
	}
	for i := range chosen {
		for _, ordering := range selection.Order {
			found, _ := s.find(chosen[i], ordering.By)
			chosen[i].position = append(chosen[i].position, found)
		}
	}
	chosen = slices.DeleteFunc(chosen, func(p part) bool {
		return s.follow(p.item) == nil || selection.Where != nil && !s.passes(p, *selection.Where) ||
			selection.After != nil && selection.compare(p, selection.After.part()) <= 0
	})
	slices.SortFunc(chosen, selection.compare)
	chosen = chosen[min(selection.Offset, len(chosen)):]
	if selection.Limit != nil {
		chosen = chosen[:min(*selection.Limit, len(chosen))]
	}
	return chosen
}

// walk visits an item and all its descendants in the order of their paths.
func walk(item *Item, path Path, visit func(Path, *Item)) {
	visit(path, item)
	for _, key := range item.Keys() {
		walk(item.children[key], path.Child(key), visit)
	}
}

func matches(pattern []string, path Path) bool {
	switch {
	case len(pattern) == 0:
		return len(path) == 0
	case pattern[0] == "**":
		return matches(pattern[1:], path) || len(path) > 0 && matches(pattern, path[1:])
	}
	return len(path) > 0 && (pattern[0] == "*" || pattern[0] == path[0]) && matches(pattern[1:], path[1:])
}

func (c *Cursor) part() part {
	p := part{path: c.Path}
	for _, v := range c.Values {
		if _, missing := v.V.([]any); missing {
			p.position = append(p.position, nil)
		} else {
			p.position = append(p.position, &v)
		}
	}
	return p
}

func (s *Selection) compare(a, b part) int {
	for i, ordering := range s.Order {
		x, y, by := a.position[i], b.position[i], 0
		switch {
		case x != nil && y != nil:
			by = compare(x.V, y.V)
		case x != nil:
			by = 1
		case y != nil:
			by = -1
		}
		if ordering.Descending {
			by = -by
		}
		if by != 0 {
			return by
		}
	}
	return a.path.compare(b.path)
}

// find returns the value of an operand, and the link that led to it. Each may be nil.
func (s State) find(p part, operand Operand) (found, link *Value) {
	item := s.locate(p, operand)
	if item != nil && item.IsLeaf() && rank(item.leaf) == rankLink {
		link = &Value{item.leaf}
	}
	if item = s.follow(item); item != nil {
		found = &Value{item.Value()}
	}
	return found, link
}

// locate returns the item that an operand names, or nil. It may be a link.
func (s State) locate(p part, operand Operand) *Item {
	if operand.Key {
		return &Item{leaf: p.key}
	}
	item := p.item
	for _, key := range operand.Path {
		item = s.follow(item).Get(Path{key})
	}
	return item
}

func (s State) passes(p part, f Filter) bool {
	switch f.Operator {
	case "$and":
		return !slices.ContainsFunc(f.Of, func(inner Filter) bool { return !s.passes(p, inner) })
	case "$or":
		return slices.ContainsFunc(f.Of, func(inner Filter) bool { return s.passes(p, inner) })
	case "$not":
		return !s.passes(p, f.Of[0])
	}
	found, link := s.find(p, f.Operand)
	// order compares with a given value. A given link is compared with the link itself.
	order := func(given any) (by int, comparable bool) {
		against := found
		if rank(given) == rankLink {
			against = link
		}
		if against == nil || rank(against.V) != rank(given) {
			if found == nil {
				return 0, false
			}
			return compareAcrossKinds(found.V, given)
		}
		return compare(against.V, given), rank(given) != rankContainer || Equal(against.V, given)
	}
	equals := func(given any) bool {
		item := s.locate(p, f.Operand)
		if rank(given) != rankLink {
			item = s.follow(item)
		}
		return item != nil && (rank(item.leaf) == rankBytes) == (rank(given) == rankBytes) && equivalent(item, given)
	}
	switch f.Operator {
	case "=", "!=":
		return equals(f.Value.V) == (f.Operator == "=")
	case "in":
		return slices.ContainsFunc(f.Value.V.([]any), equals)
	case "exists":
		return f.Value.V == (found != nil)
	case "prefix":
		text, isString := cmp.Or(found, &Value{}).V.(string)
		return isString && strings.HasPrefix(text, f.Value.V.(string))
	}
	by, comparable := order(f.Value.V)
	return comparable && (by < 0 && f.Operator[0] == '<' || by > 0 && f.Operator[0] == '>' || by == 0 && len(f.Operator) == 2)
}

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
