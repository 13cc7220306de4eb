package oracle

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Item is an immutable item of the tree. A nil Item is a missing one.
type Item struct {
	// Created, Modified and Newest are the revisions that created the item, last
	// changed the item itself, and last changed anything at or below it.
	Created, Modified, Newest uint64
	// Version counts the revisions that changed the item itself.
	Version uint64

	leaf     any
	children map[string]*Item // nil for a leaf
	// array says that the item was last written as an array.
	array bool
	// id distinguishes the item from earlier ones at its path.
	id int
	// keys caches the result of Keys.
	keys []string
}

// Get returns the item at a path below i, or nil. It follows no links.
func (i *Item) Get(path Path) *Item {
	for _, key := range path {
		if i == nil {
			return nil
		}
		i = i.children[key]
	}
	return i
}

// IsLeaf reports whether the item exists and is neither an array nor an object.
func (i *Item) IsLeaf() bool { return i != nil && i.children == nil }

// IsArray reports whether the item was written as an array and has no gap.
func (i *Item) IsArray() bool {
	if i == nil || !i.array {
		return false
	}
	for index := range len(i.children) {
		if i.children[strconv.Itoa(index)] == nil {
			return false
		}
	}
	return true
}

// Keys returns the keys of the children in order. The caller must not modify them.
func (i *Item) Keys() []string {
	if i == nil {
		return nil
	}
	if i.keys == nil {
		i.keys = slices.Clip(SortedKeys(i.children))
	}
	return i.keys
}

// Value returns the content of an existing item.
func (i *Item) Value() any {
	if i.IsLeaf() {
		return i.leaf
	}
	if i.IsArray() {
		elements := make([]any, len(i.children))
		for index := range elements {
			elements[index] = i.children[strconv.Itoa(index)].Value()
		}
		return elements
	}
	object := make(map[string]any, len(i.children))
	for key, child := range i.children {
		object[key] = child.Value()
	}
	return object
}

// HasLink reports whether the item or a descendant is a link.
func (i *Item) HasLink() bool {
	if i == nil {
		return false
	}
	for _, child := range i.children {
		if child.HasLink() {
			return true
		}
	}
	return rank(i.leaf) == rankLink
}

// Usage is what a quota limits. In a quota, zero means no limit.
type Usage struct{ Items, Bytes, Children int }

// Usage returns the size of the item, which has the given key.
func (i *Item) Usage(key string) Usage {
	if i == nil {
		return Usage{}
	}
	usage := Usage{Bytes: len(key), Children: len(i.children)}
	if length, sized := i.length(); sized {
		usage.Bytes += length
	} else if i.IsLeaf() {
		usage.Bytes += 8
	}
	for key, child := range i.children {
		below := child.Usage(key)
		usage.Items += 1 + below.Items
		usage.Bytes += below.Bytes
	}
	return usage
}

// length returns the length of a string or of bytes.
func (i *Item) length() (length int, sized bool) {
	switch leaf := i.leaf.(type) {
	case string:
		return len(leaf), true
	case Bytes:
		return len(leaf), true
	}
	return 0, false
}

// editor makes the items of one revision. Its methods return the old item when
// nothing changes.
type editor struct {
	revision uint64
	lastID   int
}

// clone returns a copy of an item at or below which something changes. For nil it
// returns a new item.
func (e *editor) clone(old *Item) *Item {
	if old == nil {
		e.lastID++
		return &Item{Created: e.revision, Modified: e.revision, Newest: e.revision, Version: 1, id: e.lastID}
	}
	item := *old
	item.children, item.keys, item.Newest = maps.Clone(old.children), nil, e.revision
	return &item
}

// touch records a change of the item itself.
func (e *editor) touch(item *Item) {
	if item.Modified != e.revision {
		item.Modified = e.revision
		item.Version++
	}
}

// at replaces the item at a path by what change returns. A nil result removes it.
func (e *editor) at(old *Item, path Path, change func(*Item) *Item) *Item {
	if len(path) == 0 {
		return change(old)
	}
	before := old.Get(path[:1])
	after := e.at(before, path[1:], change)
	if after == before {
		return old
	}
	item := e.clone(old)
	if item.children == nil {
		item.leaf, item.children = nil, map[string]*Item{}
	}
	if before == nil || after == nil {
		e.touch(item)
	}
	if item.children[path[0]] = after; after == nil {
		delete(item.children, path[0])
	}
	return item
}

// write merges a value into an item, or with replace makes the item equal to it.
func (e *editor) write(old *Item, v any, replace bool) *Item {
	given := members(v)
	if given == nil && old.IsLeaf() && Equal(old.leaf, v) {
		return old
	}
	item := e.clone(old)
	if given == nil {
		item.leaf, item.children, item.array = v, nil, false
		e.touch(item)
		return item
	}
	_, array := v.([]any)
	replace = replace || array || item.children == nil
	itself, below := item.children == nil || replace && old.IsArray() != array, false
	if item.children == nil {
		item.leaf, item.children = nil, map[string]*Item{}
	}
	for key := range item.children {
		if _, kept := given[key]; replace && !kept {
			delete(item.children, key)
			itself = true
		}
	}
	for key, member := range given {
		before := item.children[key]
		item.children[key] = e.write(before, member, replace)
		itself, below = itself || before == nil, below || item.children[key] != before
	}
	if !itself && !below {
		return old
	}
	if itself {
		e.touch(item)
	}
	if itself && replace {
		item.array = array
	}
	return item
}

// Page is the part of an item's children that a listing asks for.
type Page struct {
	From   *string `json:"from,omitempty"`
	Offset int     `json:"offset,omitempty"`
	Limit  int     `json:"limit,omitempty"`
	Depth  int     `json:"depth,omitempty"`
}

const (
	// listedBytes is the length up to which a listing includes a value.
	listedBytes = 256
	// maxListed is the greatest number of items in a listing.
	maxListed = 1000
)

// Describe returns the response to a get of an existing item, without "revision".
func (i *Item) Describe(withChildren bool) map[string]any {
	body := map[string]any{"value": i.Value(), "modified": int64(i.Newest), "version": int64(i.Version)}
	if withChildren {
		children := []any{}
		for _, key := range i.Keys() {
			children = append(children, i.children[key].metadata(key))
		}
		body["children"] = children
	}
	return body
}

func (i *Item) metadata(key string) map[string]any {
	return map[string]any{"key": key, "created": int64(i.Created), "modified": int64(i.Newest), "version": int64(i.Version)}
}

func (i *Item) kind() string {
	switch _, isInt := i.leaf.(int64); {
	case i.IsArray():
		return "array"
	case !i.IsLeaf():
		return "object"
	case isInt:
		return "int"
	}
	return [...]string{rankNull: "null", rankBool: "bool", rankNumber: "float", rankString: "string", rankBytes: "bytes", rankLink: "link"}[rank(i.leaf)]
}

func (i *Item) entry(key string) map[string]any {
	entry := i.metadata(key)
	length, _ := i.length()
	entry["kind"], entry["length"], entry["items"] = i.kind(), int64(length+len(i.children)), int64(i.Usage(key).Items)
	if i.IsLeaf() && length <= listedBytes {
		entry["value"] = i.leaf
	}
	return entry
}

// List returns the response of /v1/children, without "revision".
func (s State) List(path Path, page Page) map[string]any {
	item := s.Get(path)
	if item == nil {
		return map[string]any{"exists": false, "offset": int64(0), "children": []any{}}
	}
	keys, offset := item.Keys(), page.Offset
	for _, key := range keys {
		if page.From != nil && compareKeys(key, *page.From) < 0 {
			offset++
		}
	}
	offset = min(offset, len(keys))
	body := map[string]any{"exists": true, "item": item.entry(path[len(path)-1]), "offset": int64(offset), "children": []any{}}
	type pending struct {
		into  map[string]any
		item  *Item
		keys  []string
		depth int
	}
	space := maxListed
	for queue := []pending{{body, item, keys[offset:], 1}}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		next.keys = next.keys[:min(page.Limit, len(next.keys))]
		if space -= len(next.keys); space < 0 {
			break
		}
		var entries []any
		for _, key := range next.keys {
			child := next.item.children[key]
			entry := child.entry(key)
			entries = append(entries, entry)
			next.into["children"] = entries
			if next.depth < page.Depth {
				queue = append(queue, pending{entry, child, child.Keys(), next.depth + 1})
			}
		}
	}
	return body
}

// Search returns the response of /v1/search, without "revision".
func (s State) Search(path Path, text string, limit int) map[string]any {
	found, text := []any{}, strings.ToLower(text)
	walk(s.Get(path), path, func(at Path, item *Item) {
		if item == nil {
			return
		}
		content, isString := item.leaf.(string)
		if !isString && item.IsLeaf() && rank(item.leaf) != rankBytes {
			content = Text(item.leaf)
		}
		if key := at[len(at)-1]; strings.Contains(strings.ToLower(key), text) || strings.Contains(strings.ToLower(content), text) {
			entry := item.entry(key)
			entry["path"] = at.String()
			found = append(found, entry)
		}
	})
	return map[string]any{"found": found[:min(limit, len(found))], "complete": len(found) <= limit}
}
