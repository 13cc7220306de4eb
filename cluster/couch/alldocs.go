package couch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
)

// row is one row of an _all_docs response.
type row struct {
	ID    string          `json:"id,omitempty"`
	Key   string          `json:"key"`
	Value *listed         `json:"value,omitempty"`
	Doc   json.RawMessage `json:"doc,omitempty"`
	Error string          `json:"error,omitempty"`
}

// allDocs serves _all_docs.
func (h *handler) allDocs(c *call) error {
	s, err := c.selection()
	if err != nil {
		return err
	}
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return err
	}
	x := h.indexes.get(c.db, t, c.memory.Account())
	selected, offset := s.from(c.db, x)
	skip := min(s.skip, selected.len)
	c.list(fmt.Sprintf(`{"total_rows":%d,"offset":%d,"rows":`, x.byID.len(), offset+skip), func(yield func(any, error) bool) {
		for n := range min(s.limit, selected.len-skip) {
			if !yield(c.row(selected.at(skip + n))) {
				return
			}
		}
	})
	return nil
}

// row returns the _all_docs row for a document.
func (c *call) row(found document) (any, error) {
	if len(found.history.ids) == 0 {
		return row{Key: found.id, Error: "not_found"}, nil
	}
	made := row{ID: found.id, Key: found.id, Value: &listed{found.history.revision(), found.deleted()}}
	if !c.flag("include_docs") {
		return made, nil
	}
	if found.deleted() {
		made.Doc = json.RawMessage("null")
		return made, nil
	}
	var err error
	made.Doc, err = found.body(c.db, false)
	return made, err
}

// selection holds the parameters of an _all_docs request.
type selection struct {
	keys        []string // nil unless the request lists keys
	start, end  *string
	exclusive   bool // end is excluded
	descending  bool
	skip, limit int
}

// readParameters adds the members of the request body to c.query. The URL's parameters take precedence.
func (c *call) readParameters() error {
	var body map[string]json.RawMessage
	if err := c.readBody(&body); err != nil {
		return err
	}
	for name, value := range body {
		text := string(value)
		switch name {
		case "descending", "include_docs", "inclusive_end", "limit", "skip":
			_ = json.Unmarshal(value, &text) // CouchDB also accepts these as strings
		}
		if string(value) != "null" && !c.query.Has(name) {
			c.query.Set(name, text)
		}
	}
	return nil
}

// selection parses the parameters of _all_docs.
func (c *call) selection() (s selection, err error) {
	if c.r.Method == http.MethodPost {
		if err := c.readParameters(); err != nil {
			return s, err
		}
	}
	s.descending, s.exclusive = c.flag("descending"), c.query.Get("inclusive_end") == "false"
	if s.skip, err = c.number("skip", 0); err != nil {
		return s, err
	}
	if s.limit, err = c.number("limit", math.MaxInt); err != nil {
		return s, err
	}
	var key, start, end *string
	for name, field := range map[string]any{
		"keys": &s.keys, "key": &key, "startkey": &s.start, "start_key": &start, "endkey": &s.end, "end_key": &end,
	} {
		if text := c.query.Get(name); text != "" {
			if err := decode([]byte(text), field); err != nil {
				return s, badRequest("Invalid value for %s: %.40q", name, text)
			}
		}
	}
	s.start, s.end = cmp.Or(key, s.start, start), cmp.Or(key, s.end, end)
	return s, checkCount(len(s.keys))
}

// from returns the selected documents in order, before skip and limit, and the number of the database's
// documents that precede them in that order.
func (s selection) from(d database, x index) (selected listing, offset int) {
	if s.keys != nil {
		selected = listing{len(s.keys), func(n int) document { return d.get(x.tree, s.keys[n]) }}
		if s.descending {
			selected = selected.reversed()
		}
		return selected, 0
	}
	total := x.byID.len()
	rank := func(id *string, inclusive bool, otherwise int) int {
		if id == nil {
			return otherwise
		}
		return x.byID.rank(position{id: *id}, inclusive)
	}
	if s.descending {
		to := rank(s.start, true, total)
		return x.listing(d, x.byID, rank(s.end, s.exclusive, 0), to).reversed(), total - to
	}
	from := rank(s.start, false, 0)
	return x.listing(d, x.byID, from, rank(s.end, !s.exclusive, total)), from
}
