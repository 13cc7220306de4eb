package web

import (
	"context"

	"example.com/gstate/tree"
)

const (
	// MaxListed is the maximum number of items in a response of /v1/children or
	// /v1/search, and the largest "limit" parameter that they accept.
	MaxListed = 1000

	// defaultListed is the limit of a request without a "limit" parameter.
	defaultListed = 100

	// shownBytes is the length up to which a list has the values of strings and bytes.
	shownBytes = 256
)

// entry is an item without what is beneath it.
type entry struct {
	// Path is there where the items of a list have not one parent.
	Path string `json:"path,omitempty"`
	Key  string `json:"key"`
	Kind string `json:"kind"`
	// Length is the number of children, and of a string or bytes that of bytes.
	Length int `json:"length"`
	// Items is the number of items beneath, at all levels.
	Items int `json:"items"`
	// Value is there for leaves that are not long.
	Value *tree.Value `json:"value,omitempty"`
	// Created, Modified and Version are what they are in child.
	Created  uint64 `json:"created"`
	Modified uint64 `json:"modified"`
	Version  uint64 `json:"version"`
	// Children are the first ones, if a list has also what is beneath them.
	Children []entry `json:"children,omitempty"`
}

// entryOf returns what a list says of an item.
func entryOf(key string, item tree.Item) entry {
	e := entry{
		Key: key, Kind: item.Kind().String(), Length: item.Len(), Items: item.Count(),
		Created: item.Created(), Modified: item.Newest(), Version: item.Version(),
	}
	if !item.IsLeaf() {
		return e
	}
	value := item.Value()
	e.Length = value.Len()
	if e.Length <= shownBytes {
		e.Value = &value
	}
	return e
}

// children answers with a part of the children of the item at a path, in time for
// what it lists: so a client shows an item with a million children. That there is no
// item is no error, as for a query.
func (h *handler) children(ctx context.Context, c *call) error {
	t, path, err := h.listed(ctx, c)
	if err != nil {
		return err
	}
	item, exists := t.Get(path)
	offset := min(c.offset, item.Len())
	if c.from != nil {
		offset = min(item.Position(*c.from)+offset, item.Len())
	}
	entries := entriesOf(item, offset, c.limit)
	deepen(item, entries, c.depth, c.limit)
	return answerStreamed(ctx, c.w, func(j *jsonWriter) {
		j.text(`{"revision":`).number(t.Revision()).text(`,"exists":`).boolean(exists)
		if exists {
			j.text(`,"item":`).small(entryOf(item.Key(), item))
		}
		j.text(`,"offset":`).number(uint64(offset)).text(`,"children":`)
		writeList(j, entries, func(e entry) { j.small(e) })
		j.text("}")
	})
}

// entriesOf returns what a list says of the children from a place on, at most so many
// of them. It is never nil.
func entriesOf(item tree.Item, offset, limit int) []entry {
	entries := []entry{}
	for key, child := range item.ChildrenFrom(offset) {
		if len(entries) == limit {
			break
		}
		entries = append(entries, entryOf(key, child))
	}
	return entries
}

// deepen adds to the entries of an item's children their own children, down to a depth
// at which the entries themselves are 1. It goes level by level, and ends where the list
// has no room for the next children: a client asks for these by themselves.
func deepen(parent tree.Item, entries []entry, depth, limit int) {
	type siblings struct {
		parent  tree.Item
		entries []entry
		depth   int
	}
	room := MaxListed - len(entries)
	for queue := []siblings{{parent, entries, depth}}; len(queue) > 0 && queue[0].depth > 1; queue = queue[1:] {
		next := queue[0]
		for i := range next.entries {
			item, _ := next.parent.Child(next.entries[i].Key)
			count := min(item.Len(), limit)
			if room -= count; room < 0 {
				return
			}
			if count > 0 {
				next.entries[i].Children = entriesOf(item, 0, limit)
				queue = append(queue, siblings{item, next.entries[i].Children, next.depth - 1})
			}
		}
	}
}

// listed returns the tree and the path that a list is about; without one, the root.
func (h *handler) listed(ctx context.Context, c *call) (*tree.Tree, tree.Path, error) {
	var path tree.Path
	if c.options.path != nil {
		path = *c.options.path
	}
	if err := c.demand(Read, path); err != nil {
		return nil, nil, err
	}
	t, err := h.read(ctx, c.options)
	return t, path, err
}
