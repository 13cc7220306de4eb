package model

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// Tree is the state at one revision. Create one with New or Parse.
type Tree struct {
	// Revision is the revision of the newest change.
	Revision uint64
	root     *node
	// base is the revision at which the tree was parsed. Earlier changes are unknown.
	base uint64
}

// node is an item.
type node struct {
	// leaf is the value of an item that is neither an object nor an array.
	leaf any
	// children holds the members of an object or an array by key. It is nil for a leaf.
	children map[string]*node
	array    bool
	// created is the revision that created the item, and modified the newest one at or under it.
	// Each is 0 if it is unknown.
	created, modified uint64
}

// Value is an item's value. Is is false for a missing item.
type Value struct {
	// JSON is a plain value with json.Number for numbers.
	JSON any
	Is   bool
}

// New returns an empty tree of revision 0.
func New() *Tree { return &Tree{root: nodeOf(map[string]any{}, 0)} }

// Parse returns the tree at a revision, given the JSON of its root. The revisions of its items are
// unknown, except that none is greater.
func Parse(revision uint64, text json.RawMessage) (*Tree, error) {
	root, err := parse(text)
	if err != nil {
		return nil, err
	}
	return &Tree{Revision: revision, root: nodeOf(root, 0), base: revision}, nil
}

// parse decodes JSON with json.Number for numbers.
func parse(text json.RawMessage) (any, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, fmt.Errorf("value %.100s: %w", text, err)
	}
	return v, nil
}

// optional decodes one side of a change, which is nil for a missing item.
func optional(text json.RawMessage) (Value, error) {
	if text == nil {
		return Value{}, nil
	}
	v, err := parse(text)
	return Value{v, true}, err
}

// nodeOf returns the node of a value that was created at revision.
func nodeOf(v any, revision uint64) *node {
	n := &node{leaf: v, created: revision, modified: revision}
	switch v := v.(type) {
	case map[string]any:
		n.leaf, n.children = nil, map[string]*node{}
		for key, child := range v {
			n.children[key] = nodeOf(child, revision)
		}
	case []any:
		n.leaf, n.children, n.array = nil, map[string]*node{}, true
		for i, child := range v {
			n.children[strconv.Itoa(i)] = nodeOf(child, revision)
		}
	}
	return n
}

// value is the inverse of nodeOf.
func (n *node) value() any {
	switch {
	case n == nil:
		return nil
	case n.array:
		list := make([]any, len(n.children))
		for i := range list {
			list[i] = n.children[strconv.Itoa(i)].value()
		}
		return list
	case n.children != nil:
		members := map[string]any{}
		for key, child := range n.children {
			members[key] = child.value()
		}
		return members
	}
	return n.leaf
}

// find returns the node at a path, or nil.
func (t *Tree) find(path []string) *node {
	n := t.root
	for _, key := range path {
		if n = n.children[key]; n == nil {
			return nil
		}
	}
	return n
}

// Get returns an item's value and the newest revision at or under it, which is 0 if it is unknown.
func (t *Tree) Get(item string) (Value, uint64) {
	n := t.find(keysOf(item))
	if n == nil {
		return Value{}, 0
	}
	return Value{n.value(), true}, n.modified
}

// Has reports whether an item exists.
func (t *Tree) Has(item string) bool { return t.find(keysOf(item)) != nil }

// set stores or deletes the value at a path.
func (t *Tree) set(path []string, v Value, revision uint64) {
	if len(path) == 0 {
		t.root = nodeOf(v.JSON, revision)
		return
	}
	n := t.root
	n.modified = revision
	for _, key := range path[:len(path)-1] {
		n.open()
		if n.children[key] == nil {
			n.children[key] = nodeOf(map[string]any{}, revision)
		}
		n = n.children[key]
		n.modified = revision
	}
	last := path[len(path)-1]
	if !v.Is {
		delete(n.children, last)
		return
	}
	n.open()
	before := n.children[last]
	n.children[last] = nodeOf(v.JSON, revision)
	n.children[last].inheritCreated(before)
}

// open turns a leaf into an object, so that it can have children.
func (n *node) open() {
	if n.children == nil {
		n.leaf, n.children = nil, map[string]*node{}
	}
}

// inheritCreated gives a node and its descendants the creation revisions of the items that they replace.
func (n *node) inheritCreated(before *node) {
	if before == nil {
		return
	}
	n.created = before.created
	for key, child := range n.children {
		child.inheritCreated(before.children[key])
	}
}

// Make applies an effect as the given revision.
func (t *Tree) Make(effect Effect, revision uint64) {
	for item, v := range effect {
		t.set(keysOf(item), v, revision)
	}
	t.Revision = revision
}

// Follow applies the changes that a feed reports for a revision.
func (t *Tree) Follow(changes []history.Change, revision uint64) error {
	for _, change := range changes {
		path, err := ParsePath(change.Path)
		if err != nil {
			return err
		}
		v, err := optional(change.New)
		if err != nil {
			return err
		}
		t.set(path, v, revision)
	}
	t.Revision = revision
	return nil
}

// ParsePath splits a path in the change feed's format: keys joined by dots, and quoted as JSON
// strings where necessary.
func ParsePath(text string) ([]string, error) {
	var keys []string
	for rest := text; rest != ""; {
		if keys != nil {
			rest = rest[1:] // the dot
		}
		key, length, err := firstKey(rest)
		if err != nil {
			return nil, fmt.Errorf("path %q: %w", text, err)
		}
		keys, rest = append(keys, key), rest[length:]
	}
	return keys, nil
}

// firstKey returns the first key of a path and the length of its text.
func firstKey(text string) (string, int, error) {
	if !strings.HasPrefix(text, `"`) {
		key, _, _ := strings.Cut(text, ".")
		return key, len(key), nil
	}
	var key string
	decoder := json.NewDecoder(strings.NewReader(text))
	err := decoder.Decode(&key)
	return key, int(decoder.InputOffset()), err
}

// keysOf splits an item in the format of history.Request.
func keysOf(item string) []string {
	if item == "" {
		return nil
	}
	return strings.Split(item, "/")
}

// Leaves maps each changed leaf to its new JSON, or to "" if it was deleted. Empty objects and
// arrays are omitted.
type Leaves map[string]string

// Changed returns which leaves the effect changes.
func (t *Tree) Changed(effect Effect) Leaves {
	all := Leaves{}
	for item, now := range effect {
		was, _ := t.Get(item)
		all.add(item, was, now)
	}
	return all
}

// Told returns the leaves that a feed's changes claim to change.
func Told(changes []history.Change) (Leaves, error) {
	all := Leaves{}
	for _, change := range changes {
		path, err := ParsePath(change.Path)
		if err != nil {
			return nil, err
		}
		was, err := optional(change.Old)
		is, errIs := optional(change.New)
		if err = cmp.Or(err, errIs); err != nil {
			return nil, err
		}
		all.add(strings.Join(path, "/"), was, is)
	}
	return all, nil
}

// add adds the leaves in which two values of an item differ.
func (l Leaves) add(item string, was, is Value) {
	before, after := Leaves{}, Leaves{}
	before.gather(item, was)
	after.gather(item, is)
	for leaf := range before {
		if _, stays := after[leaf]; !stays {
			l[leaf] = ""
		}
	}
	for leaf, text := range after {
		if before[leaf] != text {
			l[leaf] = text
		}
	}
}

// gather adds the leaves of a value.
func (l Leaves) gather(item string, v Value) {
	if !v.Is {
		return
	}
	switch value := v.JSON.(type) {
	case map[string]any:
		for key, child := range value {
			l.gather(item+"/"+key, Value{child, true})
		}
	case []any:
		for i, child := range value {
			l.gather(item+"/"+strconv.Itoa(i), Value{child, true})
		}
	default:
		l[item] = text(value)
	}
}

func text(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// String lists the leaves in order.
func (l Leaves) String() string {
	var list []string
	for _, leaf := range slices.Sorted(maps.Keys(l)) {
		if l[leaf] == "" {
			list = append(list, leaf+" is gone")
		} else {
			list = append(list, leaf+" is "+l[leaf])
		}
	}
	return strings.Join(list, ", ")
}
