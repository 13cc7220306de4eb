package tree

import (
	"fmt"
	"iter"
	"reflect"
	"slices"
)

// Group is the children of all items that match a pattern, such as the apps of all tenants in tenants.*.apps.
// It is immutable. It is exported for gstate's own packages; a service uses cluster.Group.
//
// The key of an entry is the text of its whole path, except in a Group from Internals.ChildrenOf.
type Group struct {
	// at is the part of the pattern before its first wildcard. match leads from there to the entries, and is nil for
	// the children of at.
	at    Path
	match pattern
	// prefix turns the key that a selection gives an entry into the entry's key.
	prefix string
	text   string
}

// ParseGroup parses a path in which each unquoted * matches one key. The error wraps [ErrInvalid] or [ErrTooLarge].
func (internals) ParseGroup(text string) (Group, error) {
	if text == "" {
		return Group{}, fmt.Errorf("the pattern is empty; expected one such as tenants.*.apps: %w", ErrInvalid)
	}
	p, err := parsePattern(text)
	switch {
	case err != nil:
		return Group{}, fmt.Errorf("pattern %.200q: %w", text, err)
	case p.hasAnyKeys():
		return Group{}, fmt.Errorf("pattern %.200q: ** is not allowed, because entries could contain each other; write one * for each key: %w", text, ErrInvalid)
	case len(p) >= MaxDepth:
		return Group{}, fmt.Errorf("pattern has %d keys, limit %d: %w", len(p), MaxDepth-1, ErrTooLarge)
	}
	g := Group{text: p.String()}
	for ; len(p) > 0 && p[0].wild == oneKey; p = p[1:] {
		g.at = append(g.at, p[0].key)
	}
	g.match = append(p, segment{wild: anyKey})
	if len(g.at) > 0 {
		g.prefix = g.at.String() + "."
	}
	return g, nil
}

// ChildrenOf returns the children of the item at p as a Group whose keys are those of the children. It copies p.
func (internals) ChildrenOf(p Path) Group { return Group{at: slices.Clone(p), text: p.String()} }

// String returns the pattern of the entries' parents.
func (g Group) String() string { return g.text }

// Root returns the path of the lowest item that contains all entries.
func (g Group) Root() Path { return slices.Clone(g.at) }

// Path returns the path of the entry with the given key. The error wraps [ErrInvalid] or [ErrTooLarge].
func (g Group) Path(key string) (Path, error) {
	if g.match == nil {
		return g.at.Child(key), nil
	}
	p, err := ParsePath(key)
	if err != nil {
		return nil, err
	}
	if len(p) != len(g.at)+len(g.match) || !g.Overlaps(p) {
		return nil, fmt.Errorf("the key %.200q is not the path of a child of %s: %w", key, g.text, ErrInvalid)
	}
	return p, nil
}

// Overlaps reports whether the item at p can be an entry, be inside one or contain one.
func (g Group) Overlaps(p Path) bool {
	for i, key := range p[:min(len(p), len(g.at)+len(g.match))] {
		if i < len(g.at) && key != g.at[i] {
			return false
		}
		if i >= len(g.at) && g.match[i-len(g.at)].wild == oneKey && key != g.match[i-len(g.at)].key {
			return false
		}
	}
	return true
}

// Diff returns an iterator over the entries that were added, changed or deleted between two versions of the item at
// [Group.Root], in path order. Either may be the zero Item. An entry with an equal value has not changed. The time is
// proportional to the differences.
func (g Group) Diff(old, new Item) iter.Seq[ChildChange] { return g.diff(old, new, false) }

// DiffItems is like [Group.Diff], but also lists an entry that was deleted and created again with an equal value.
// It is exported for gstate's own packages.
func (g Group) DiffItems(old, new Item) iter.Seq[ChildChange] { return g.diff(old, new, true) }

func (g Group) diff(old, new Item, listRecreated bool) iter.Seq[ChildChange] {
	return func(yield func(ChildChange) bool) {
		(&selection{match: g.match}).pairs(old.record(), new.record(), func(path Path, x, y *record) bool {
			recreated := listRecreated && x != nil && y != nil && x.created != y.created
			if !recreated && samePlain(nil, x, y) {
				return true
			}
			c := ChildChange{Key: g.prefix + keyOf(x, y), at: g.at, was: childOfRecord(nil, x), is: childOfRecord(nil, y)}
			c.was.path = slices.Clone(path)
			c.is.path = c.was.path
			return yield(c)
		})
	}
}

// Key returns the key of an entry that Internals.FindInGroup has returned.
func (g Group) Key(found Item) string { return g.prefix + found.Key() }

// FindInGroup is like [Find] for the entries of g, whose key order is the order of their paths. It is exported for
// gstate's own packages.
func (internals) FindInGroup[T any](t *Tree, g Group, search Search, indexes ...Index) (page []Item, next string, err error) {
	return search.run(&evaluation{root: t.root}, planOf(reflect.TypeFor[T]()), g, indexes)
}

// GroupIndexQueryFor is like [IndexQueryFor] for the entries of g. It is exported for gstate's own packages.
func (internals) GroupIndexQueryFor[T any](g Group, fields ...string) (Query, error) {
	query, err := IndexQueryFor[T](g.at, fields...)
	if err == nil {
		query.shape.selection.match = g.match
	}
	return query, err
}

// FilterFor returns a function that reports whether Internals.FindInGroup would select an item that [ChildChange.Items] has returned
// for g, except that it follows no links. root is the item at [Group.Root], against which the condition is checked as in
// [Find]. The function is not safe for concurrent use, and fails only if a comparison method of T has panicked.
func (internals) FilterFor[T any](g Group, where Condition, root Item) (func(entry Item) (bool, error), error) {
	return filterFor(reflect.TypeFor[T](), g, where, root)
}

func filterFor(typ reflect.Type, g Group, where Condition, root Item) (func(entry Item) (bool, error), error) {
	s, err := Search{Where: where}.selection(planOf(typ), g)
	if err != nil {
		return nil, err
	}
	e, operands := &evaluation{root: New().root}, s.operands()
	if err := s.checkStored(e, root.record(), operands); err != nil {
		return nil, err
	}
	return func(entry Item) (bool, error) {
		holds := s.where.holds(e, entry.record())
		return holds, orderError(operands)
	}, nil
}

// withWholeKeys makes the tests of "$key" in c see the keys of the entries of g.
func (g Group) withWholeKeys(c condition) {
	for _, o := range c.appendOperands(nil) {
		if o.key && g.prefix != "" {
			o.view.convert = func(key Value) Value { return StringValue(g.prefix + key.Str()) }
		}
	}
}
