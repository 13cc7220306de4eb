// Package readset works out what a query depends on when a transaction evaluates it after its own writes.
//
// Members evaluate conditions before a command's operations, so they can compare only results on the tree
// without those writes. The query's own result there is not enough: once a transaction has booked the first
// free seat, the same query returns a seat that the first result did not contain. Requiring the whole
// collection to be unchanged would be enough, but then unrelated writes could starve the transaction.
package readset

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// maxSubtrees leaves most of a command's conditions to the transaction's other reads.
const maxSubtrees = 1024

// Write is an operation of a transaction. For a Create, Path is that of the new child.
type Write struct {
	Kind  protocol.OperationKind
	Path  tree.Path
	Value tree.Value
	// Keeps reports that a put may leave items alone that Value omits.
	Keeps bool
}

// Inputs is what must be unchanged in the tree before the writes, in addition to the query's own result.
type Inputs struct {
	Subtrees []tree.Path
	Windows  []Window
}

// Window is a selection of children. The result of Wider determines that of Of, and also has each child
// that can take the place of a written one.
type Window struct{ Of, Wider tree.Query }

// Of returns the inputs of query on the tree after, which the writes have made of before. It does not cover
// operations that shift the elements of an array.
func Of(query tree.Query, before, after *tree.Tree, writes []Write) Inputs {
	if len(tree.Internals.QueryReads(query, tree.New(), 0)) > 1 || tree.Internals.CoversLinks(query, before) || tree.Internals.CoversLinks(query, after) {
		reads := slices.Concat(tree.Internals.QueryReads(query, before, protocol.MaxQueryWork), tree.Internals.QueryReads(query, after, tree.MaxAfreshWork))
		if reads = Fewest(reads); slices.ContainsFunc(reads, func(p tree.Path) bool { return touches(writes, p) }) {
			return Inputs{Subtrees: reads}
		}
		return Inputs{}
	}
	return withoutLinks(query, writes)
}

// OfSearch is like Of, for a query from tree.Internals.FindReads. That search has followed no link, so a link matters only
// if another write can make the filter reach it, and it leads to a written item: the members would test the old value.
func OfSearch(query tree.Query, after *tree.Tree, writes []Write) Inputs {
	if tree.Internals.CoversLinks(query, after) {
		targets, err := filterTargets(query, after)
		if err != nil || slices.ContainsFunc(targets, func(p tree.Path) bool { return touches(writes, p) }) {
			return Inputs{Subtrees: []tree.Path{query.Path()}}
		}
	}
	return withoutLinks(query, writes)
}

// filterTargets returns the targets of the links in the fields that the filter of query tests, in any child.
func filterTargets(query tree.Query, t *tree.Tree) ([]tree.Path, error) {
	text, err := query.At(nil).MarshalJSON()
	if err != nil {
		return nil, err
	}
	var form struct{ Where any }
	if err := json.Unmarshal(text, &form); err != nil {
		return nil, err
	}
	var tests []tree.Condition
	for _, field := range testedFields(form.Where) {
		tests = append(tests, tree.Field(field).In()) // never holds, so Or reads every field
	}
	if len(tests) == 0 {
		return nil, nil
	}
	probe, err := tree.Subtree(query.Path()).Select(tree.Count().Where(tree.Or(tests...)))
	if err != nil {
		return nil, err
	}
	return tree.Internals.QueryReads(probe, t, tree.MaxAfreshWork)[1:], nil // the first is the query's own path
}

// testedFields returns the operands in the JSON form of a condition or a list of conditions.
func testedFields(form any) (fields []string) {
	switch form := form.(type) {
	case []any:
		for _, condition := range form {
			fields = append(fields, testedFields(condition)...)
		}
	case map[string]any:
		for word, argument := range form {
			if word == "$and" || word == "$or" || word == "$not" {
				fields = append(fields, testedFields(argument)...)
			} else {
				fields = append(fields, word)
			}
		}
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

// withoutLinks returns the inputs of a query that reads only below its own path.
func withoutLinks(query tree.Query, writes []Write) Inputs {
	var in Inputs
	// Package tree keeps shapes private, and their JSON form is a stable format.
	if text, err := query.At(nil).MarshalJSON(); err != nil || in.add(query.Path(), text, writes) != nil {
		return Inputs{Subtrees: []tree.Path{query.Path()}}
	}
	in.Subtrees = Fewest(in.Subtrees)
	return in
}

// shape is the JSON form of a shape that names children or selects them.
type shape map[string]json.RawMessage

// add adds the inputs of the shape with the given JSON form at a path.
func (in *Inputs) add(at tree.Path, text []byte, writes []Write) error {
	var s shape
	if json.Unmarshal(text, &s) != nil || string(s["_"]) == `"$at"` {
		return nil // the result has whole values or leaves, which are all that a write depends on
	}
	if keepsChildren(writes, at) {
		in.Subtrees = append(in.Subtrees, at)
		return nil
	}
	children := writtenChildren(writes, at)
	if len(children) == 0 {
		return nil
	}
	if s["match"] != nil && s["_"] != nil {
		in.Subtrees = append(in.Subtrees, at)
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(children)) {
		if s["_"] == nil {
			if err := in.add(at.Child(key), s[key], writes); err != nil {
				return err
			}
		} else if children[key] {
			in.Subtrees = append(in.Subtrees, at.Child(key))
		}
	}
	if s["_"] == nil {
		return nil
	}
	selection, err := tree.ParseQuery(text)
	if err != nil {
		return err
	}
	wider, err := s.widen(len(children))
	in.Windows = append(in.Windows, Window{selection.At(at), wider.At(at)})
	return err
}

// widen makes a selection start at its first child, extends it by spare children, and makes it return
// all that decides a child's position.
func (s shape) widen(spare int) (tree.Query, error) {
	inner, order := string(s["_"]), string(s["order"])
	switch {
	case inner == `"$count"`:
	case order != "" && order != `["$key"]` && order != `[{"desc":"$key"}]`:
		s["_"], s["keyed"] = s.withSortFields(), []byte("true")
	case inner != `"$key"`:
		s["keyed"] = []byte("true")
	}
	offset, _ := strconv.Atoi(string(s["offset"]))
	delete(s, "offset")
	if limit, err := strconv.Atoi(string(s["limit"])); err == nil {
		s["limit"] = []byte(strconv.Itoa(offset + limit + spare))
	}
	text, err := json.Marshal(s)
	if err != nil {
		return tree.Query{}, err
	}
	return tree.ParseQuery(text)
}

// sortField matches a term of an order that names a direct field of a child.
var sortField = regexp.MustCompile(`^(?:\{"desc":)?"([A-Za-z][\w-]*)"\}?$`)

// withSortFields returns a shape for the selected children that also has the fields by which they are sorted.
// Whole values always do, but would make a change to any other field a conflict.
func (s shape) withSortFields() json.RawMessage {
	whole, fields := []byte(`"$value"`), shape{}
	if string(s["_"]) != `"$key"` && (json.Unmarshal(s["_"], &fields) != nil || len(fields) == 0 || fields["_"] != nil) {
		return whole
	}
	var terms []json.RawMessage
	if json.Unmarshal(s["order"], &terms) != nil {
		return whole
	}
	for _, term := range terms {
		name := sortField.FindSubmatch(term)
		if name == nil {
			return whole
		}
		fields[string(name[1])] = whole
	}
	text, _ := json.Marshal(fields) // all members are valid JSON
	return text
}

// keepsChildren reports whether a put of the item at may replace only some of its children. Which ones depends on
// the content of all of them.
func keepsChildren(writes []Write, at tree.Path) bool {
	return slices.ContainsFunc(writes, func(w Write) bool {
		if !w.Keeps || !at.HasPrefix(w.Path) {
			return false
		}
		value := w.Value
		for _, key := range at[len(w.Path):] { // a field can contain a recipe, which stays
			value, _ = value.Get(key)
		}
		return value.Kind() == tree.Object
	})
}

// writtenChildren returns the keys of the children of at that the writes change one by one. The value is false for
// a provisional key, which has no earlier state. A write that replaces the item as a whole makes the result
// independent of its earlier state, and adds no key.
func writtenChildren(writes []Write, at tree.Path) map[string]bool {
	children := map[string]bool{}
	for _, w := range writes {
		switch {
		case !w.changesTree():
		case len(w.Path) > len(at) && w.Path.HasPrefix(at):
			key := w.Path[len(at)]
			if _, known := children[key]; !known {
				children[key] = w.Kind != protocol.OpCreate || len(w.Path) > len(at)+1
			}
		case at.HasPrefix(w.Path) && (w.Kind == protocol.OpSet || w.Kind == protocol.OpUpdate):
			merged := w.Value
			for _, key := range at[len(w.Path):] {
				merged, _ = merged.Get(key)
			}
			for key := range merged.Members() {
				children[key] = true
			}
		}
	}
	return children
}

// changesTree reports false for the operations that only set lifetimes, limits or settings.
func (w Write) changesTree() bool {
	switch w.Kind {
	case protocol.OpExpire, protocol.OpPersist, protocol.OpKeepWhile, protocol.OpEphemeral, protocol.OpOnLeave, protocol.OpDeleteWhenEmpty,
		protocol.OpQuota, protocol.OpSettings, protocol.OpHoldHistory, protocol.OpCompactHistory:
		return false
	}
	return true
}

func touches(writes []Write, subtree tree.Path) bool {
	return slices.ContainsFunc(writes, func(w Write) bool {
		return w.changesTree() && (w.Path.HasPrefix(subtree) || subtree.HasPrefix(w.Path))
	})
}

// Fewest returns at most maxSubtrees distinct subtrees that cover the given ones. It reuses the slice.
func Fewest(paths []tree.Path) []tree.Path {
	slices.SortFunc(paths, slices.Compare)
	for depth := tree.MaxDepth; ; depth-- {
		if paths = slices.CompactFunc(paths, tree.Path.Equal); len(paths) <= maxSubtrees {
			return paths
		}
		for i, path := range paths {
			paths[i] = path[:min(len(path), depth)]
		}
	}
}
