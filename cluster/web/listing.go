package web

import (
	"context"

	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

const (
	// MaxListed is the maximum number of items in a response of /v1/children or
	// /v1/search, and the largest "limit" parameter that they accept.
	MaxListed = api.MaxListed

	// defaultListed is the limit of a request without a "limit" parameter.
	defaultListed = 100

	// maxListedValueBytes is the maximum length of a string or bytes value that a listing includes.
	maxListedValueBytes = 256
)

func entryOf(key string, item tree.Item) api.Entry {
	e := api.Entry{
		Key: key, Kind: item.Kind().String(), Length: item.Len(), Items: item.Count(), Memory: tree.Internals.StoredMemory(item),
		Created: item.Created(), Modified: item.Newest(), Version: item.Version(),
	}
	if !item.IsLeaf() {
		return e
	}
	value := item.Value()
	e.Length = value.Len()
	if e.Length <= maxListedValueBytes {
		e.Value = jsonwrite.Raw(value)
	}
	return e
}

// children serves one page of an item's children. The cost depends on the page size, so a client can
// browse an item with a million children. As in a query, a missing item is not an error.
func (h *handler) children(ctx context.Context, c *call) error {
	path := c.pathOrRoot()
	t, err := h.readFor(ctx, c, tree.Subtree(path))
	if err != nil {
		return err
	}
	item, exists := t.Get(path)
	if err := c.memory.Buffer(ctx, listingMemory(item, c.limit, c.depth)); err != nil {
		return err
	}
	offset := min(c.offset, item.Len())
	if c.from != nil {
		offset = min(item.Position(*c.from)+offset, item.Len())
	}
	entries := entriesOf(item, offset, c.limit)
	deepen(item, entries, c.depth, c.limit)
	e := entryOf(item.Key(), item)
	e.Memory = item.Memory() // unlike StoredMemory, it does not depend on siblings, which a past tree may lack
	e.Children = entries
	h.addLifetimes(c, path, &e)
	e.Children = nil // the response has them next to the item
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"revision":`).Number(t.Revision()).Text(`,"exists":`).Boolean(exists)
		if exists {
			j.Text(`,"item":`).Small(e)
		}
		j.Text(`,"offset":`).Number(uint64(offset)).Text(`,"children":`)
		jsonwrite.List(j, entries, func(e api.Entry) { j.Small(e) })
		j.Text("}")
	})
}

// entriesOf returns the entries of at most limit children, starting at offset. It never returns nil.
func entriesOf(item tree.Item, offset, limit int) []api.Entry {
	entries := []api.Entry{}
	for key, child := range item.ChildrenFrom(offset) {
		if len(entries) == limit {
			break
		}
		entries = append(entries, entryOf(key, child))
	}
	return entries
}

// deepen fills in the Children of entries breadth-first, down to depth; entries are at depth 1. It stops
// before the listing would exceed MaxListed, and the client requests the rest separately.
func deepen(parent tree.Item, entries []api.Entry, depth, limit int) {
	type siblings struct {
		parent  tree.Item
		entries []api.Entry
		depth   int
	}
	remaining := MaxListed - len(entries)
	for queue := []siblings{{parent, entries, depth}}; len(queue) > 0 && queue[0].depth > 1; queue = queue[1:] {
		next := queue[0]
		for i := range next.entries {
			item, _ := next.parent.Child(next.entries[i].Key)
			count := min(item.Len(), limit)
			remaining -= count
			if remaining < 0 {
				return
			}
			if count > 0 {
				next.entries[i].Children = entriesOf(item, 0, limit)
				queue = append(queue, siblings{item, next.entries[i].Children, next.depth - 1})
			}
		}
	}
}

// ttl returns the seconds that remain of an item's lease, or 0 if it has none. An item that is due
// but not yet deleted has one millisecond, so that it does not look permanent. A read of an exact
// revision has no TTLs, because the history does not record leases.
func (h *handler) ttl(c *call, path tree.Path) float64 {
	if c.exact {
		return 0
	}
	left, ok := h.node.Lease(path)
	if !ok {
		return 0
	}
	return float64(max(left.Milliseconds(), 1)) / 1000
}

// addLifetimes fills in the lifetime of the entry for path, and those of its descendants.
func (h *handler) addLifetimes(c *call, path tree.Path, e *api.Entry) {
	e.TTL = h.ttl(c, path)
	if !c.exact {
		e.Ephemeral, e.Dependent = h.node.Owners(path)
	}
	for i := range e.Children {
		h.addLifetimes(c, path.Child(e.Children[i].Key), &e.Children[i])
	}
}
