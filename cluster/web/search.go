package web

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// findings is the answer to /v1/search.
type findings struct {
	Revision uint64  `json:"revision"`
	Found    []entry `json:"found"`
	// Complete says that there is nothing else: neither was the list full, nor had so
	// many items been looked at as a query may.
	Complete bool `json:"complete"`
}

// search answers with the items at and beneath a path that have a text in their key,
// or as leaves in their value, in whatever case.
func (h *handler) search(ctx context.Context, c *call) error {
	t, path, err := h.listed(ctx, c)
	if err != nil {
		return err
	}
	if c.text == "" {
		return invalid("parameter text is missing: set it to the text to search for")
	}
	s := searcher{ctx: ctx, text: strings.ToLower(c.text), limit: c.limit, work: h.cfg.MaxQueryWork, path: slices.Clone(path), found: []entry{}}
	item, _ := t.Get(path)
	complete := s.look(item)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return answer(c.w, http.StatusOK, findings{Revision: t.Revision(), Found: s.found, Complete: complete})
}

// searcher is one search.
type searcher struct {
	ctx  context.Context
	text string
	// path is that of the item that is looked at.
	path  tree.Path
	found []entry
	// limit is how many items may be found, and work how many are still looked at.
	limit, work int
}

// look looks at an item and all beneath it, and reports whether it came to the end.
func (s *searcher) look(item tree.Item) bool {
	if !item.Exists() {
		return true
	}
	if s.work--; s.work < 0 || s.work%1024 == 0 && s.ctx.Err() != nil {
		return false
	}
	if len(s.path) > 0 && s.matches(item) {
		if len(s.found) == s.limit {
			return false
		}
		e := entryOf(item.Key(), item)
		e.Path = s.path.String()
		s.found = append(s.found, e)
	}
	for key, child := range item.Children() {
		s.path = append(s.path, key)
		if !s.look(child) {
			return false
		}
		s.path = s.path[:len(s.path)-1]
	}
	return true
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
