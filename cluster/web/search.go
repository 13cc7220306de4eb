package web

import (
	"context"
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/tree"
)

// search serves the items in a subtree whose key or leaf value contains the text, ignoring case.
func (h *handler) search(ctx context.Context, c *call) error {
	path := c.pathOrRoot()
	t, err := h.readFor(ctx, c, tree.Subtree(path))
	if err != nil {
		return err
	}
	if c.text == "" {
		return requestparse.Invalid("parameter text is missing: set it to the text to search for")
	}
	s := searcher{ctx: ctx, text: strings.ToLower(c.text), limit: c.limit, path: slices.Clone(path)}
	s.work, s.checked = h.cfg.MaxQueryWork, h.cfg.MaxQueryWork
	item, _ := t.Get(path)
	if err := c.memory.Buffer(ctx, searchMemory(item, c.limit)); err != nil {
		return err
	}
	complete := s.visit(item)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"revision":`).Number(t.Revision()).Text(`,"found":`)
		jsonwrite.List(j, s.found, func(found hit) {
			e := entryOf(found.item.Key(), found.item)
			e.Path = found.path.String()
			h.addLifetimes(c, found.path, &e)
			j.Small(e)
		})
		j.Text(`,"complete":`).Boolean(complete).Text("}")
	})
}

// hit is an item that a search has found.
type hit struct {
	path tree.Path
	item tree.Item
}

type searcher struct {
	ctx  context.Context
	text string
	// path is the path of the item being visited.
	path  tree.Path
	found []hit
	// limit is the maximum number of hits, and work is the remaining work budget.
	limit, work int
	// checked is the value of work when ctx was last checked.
	checked int
}

// A search counts work as a query does: a large item costs one unit per searchBytes.
const (
	searchBytes = 256
	checkEvery  = 1024 // units between two checks of the context
)

// spend charges for one item of the given size, and reports whether the search may continue.
func (s *searcher) spend(bytes int) bool {
	s.work -= max(bytes/searchBytes, 1)
	if s.checked-s.work < checkEvery {
		return s.work >= 0
	}
	s.checked = s.work
	return s.work >= 0 && s.ctx.Err() == nil
}

// visit searches item and its descendants. It returns false if the search stopped early.
func (s *searcher) visit(item tree.Item) bool {
	if !item.Exists() {
		return true
	}
	if !s.spend(len(item.Key()) + searchedBytes(item)) {
		return false
	}
	if len(s.path) > 0 && s.matches(item) {
		if len(s.found) == s.limit {
			return false
		}
		s.found = append(s.found, hit{slices.Clone(s.path), item})
	}
	for key, child := range item.Children() {
		s.path = append(s.path, key)
		if !s.visit(child) {
			return false
		}
		s.path = s.path[:len(s.path)-1]
	}
	return true
}

// searchedBytes returns the length of the value that matches reads.
func searchedBytes(item tree.Item) (bytes int) {
	switch item.Kind() {
	case tree.String:
		return item.Value().Len()
	case tree.Link:
		for _, key := range item.Value().Link() {
			bytes += len(key)
		}
	}
	return bytes
}

// matches reports whether the text is in an item's key or value.
func (s *searcher) matches(item tree.Item) bool {
	if strings.Contains(strings.ToLower(item.Key()), s.text) {
		return true
	}
	switch item.Kind() {
	case tree.Object, tree.Array, tree.Bytes:
		return false
	case tree.String:
		return strings.Contains(strings.ToLower(item.Value().Str()), s.text)
	}
	return strings.Contains(strings.ToLower(item.Value().String()), s.text)
}
