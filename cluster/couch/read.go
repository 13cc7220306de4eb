package couch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

func (h *handler) get(c *call) error { return h.serveRead(c, c.db.at(c.id), (*handler).serveDocument) }

func (h *handler) serveDocument(c *call) error {
	found, err := h.find(c, c.id, c.flag("revs"))
	if err != nil {
		return err
	}
	if c.query.Has("open_revs") {
		return c.openRevisions(found)
	}
	wanted := c.query.Get("rev")
	if wanted == "" && found.deleted() {
		return errDeleted
	}
	found, ok := found.revision(wanted, c.flag("latest"))
	if !ok {
		return errMissing
	}
	c.w.Header().Set("ETag", `"`+found.history.revision()+`"`)
	if c.clientHas(found.history.revision()) {
		c.w.WriteHeader(http.StatusNotModified)
		return nil
	}
	body, err := found.body(c.db, c.flag("revs"))
	if err != nil {
		return err
	}
	return c.respond(http.StatusOK, body)
}

// revision returns the leaf that is the wanted revision. If there is none, it returns the current revision,
// provided that wanted is empty or latest is set. Old revisions are not stored.
func (d document) revision(wanted string, latest bool) (found document, ok bool) {
	for _, leaf := range d.leaves() {
		if leaf.history.revision() == wanted {
			return leaf, true
		}
	}
	return d, len(d.history.ids) > 0 && (wanted == "" || latest)
}

// clientHas reports whether If-None-Match matches revision. The comparison is weak, because a proxy that
// compresses responses weakens their tags. A revision contains no comma.
func (c *call) clientHas(revision string) bool {
	for tag := range strings.SplitSeq(strings.Join(c.r.Header.Values("If-None-Match"), ","), ",") {
		if tag = strings.TrimSpace(tag); tag == "*" || strings.TrimPrefix(tag, "W/") == `"`+revision+`"` {
			return true
		}
	}
	return false
}

// find returns the document with the given ID. If storeHistory is set, it first stores the history and its copy, so
// that later revisions descend from the one the client sees.
func (h *handler) find(c *call, id string, storeHistory bool) (document, error) {
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return document{}, err
	}
	found := c.db.get(t, id)
	if !storeHistory || !found.needsRecord() {
		return found, nil
	}
	if err := h.write(c.ctx, c.db, []update{c.db.record(id)})[0].err; err != nil {
		return document{}, err
	}
	t, err = h.node.ReadAt(c.ctx, 0)
	return c.db.get(t, id), err
}

// listed is a document's revision in a listing or a feed.
type listed struct {
	Rev     string `json:"rev"`
	Deleted bool   `json:"deleted,omitempty"`
}

// revsDiff serves _revs_diff, which reports the revisions that a replicator needs to send.
func (h *handler) revsDiff(c *call) error {
	var wanted map[string][]string
	if err := c.readBody(&wanted); err != nil {
		return err
	}
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return err
	}
	type lack struct {
		Missing []string `json:"missing"`
	}
	diff := make(map[string]lack)
	for id, revisions := range wanted {
		found := c.db.get(t, id)
		missing := slices.DeleteFunc(revisions, func(text string) bool {
			revision, err := parseHistory(text)
			return err == nil && found.knows(revision)
		})
		if len(missing) > 0 {
			diff[id] = lack{missing}
		}
	}
	return c.respond(http.StatusOK, diff)
}

// bulkGet serves documents with their histories. Only the leaves of each are available.
func (h *handler) bulkGet(c *call) error {
	var body struct{ Docs []struct{ ID, Rev string } }
	if err := c.readBody(&body); err != nil {
		return err
	}
	if body.Docs == nil {
		return badRequest("Missing JSON list of 'docs'.")
	}
	if err := checkCount(len(body.Docs)); err != nil {
		return err
	}
	var records []update
	replicates := c.flag("revs")
	for _, wanted := range body.Docs {
		if replicates && c.db.checkID(wanted.ID) == nil {
			records = append(records, c.db.record(wanted.ID))
		}
	}
	c.db.allOrNothing = true // one missing record fails the request
	for _, made := range h.write(c.ctx, c.db, records) {
		if made.err != nil {
			return made.err
		}
	}
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return err
	}
	c.list(`{"results":`, func(yield func(any, error) bool) {
		for _, wanted := range body.Docs {
			got, err := c.bulkGetResult(t, wanted.ID, wanted.Rev)
			if !yield(map[string]any{"id": wanted.ID, "docs": []any{got}}, err) {
				return
			}
		}
	})
	return nil
}

func (c *call) bulkGetResult(t *tree.Tree, id, revision string) (any, error) {
	found, ok := c.db.get(t, id).revision(revision, c.flag("latest"))
	if !ok {
		return map[string]any{"error": map[string]string{"id": id, "rev": revision, "error": "not_found", "reason": "missing"}}, nil
	}
	body, err := found.body(c.db, c.flag("revs"))
	return map[string]any{"ok": body}, err
}

// openRevision is one result of open_revs: a document, or a revision that is not available.
type openRevision struct {
	OK      json.RawMessage `json:"ok,omitempty"`
	Missing string          `json:"missing,omitempty"`
}

// openRevisions serves the open_revs parameter, which replicators use if _bulk_get fails.
func (c *call) openRevisions(found document) error {
	leaves, missing, err := found.open(c.query.Get("open_revs"), c.flag("latest"))
	if err != nil {
		return err
	}
	results := []openRevision{}
	for _, leaf := range leaves {
		body, err := leaf.body(c.db, c.flag("revs"))
		if err != nil {
			return err
		}
		results = append(results, openRevision{OK: body})
	}
	for _, revision := range missing {
		results = append(results, openRevision{Missing: revision})
	}
	c.w.Header().Set("Vary", "Accept")
	if !strings.Contains(strings.Join(c.r.Header.Values("Accept"), ","), "multipart/mixed") {
		return c.respond(http.StatusOK, results)
	}
	c.respondMultipart(results)
	return nil
}

// open resolves the value of open_revs. It returns each requested leaf once, and the revisions that name
// none. With latest, a revision also names the leaves that descend from it.
func (d document) open(parameter string, latest bool) (leaves []document, missing []string, err error) {
	all := d.leaves()
	if parameter == "all" {
		if all == nil {
			return nil, nil, errMissing
		}
		return all, nil, nil
	}
	var wanted []string
	if decode([]byte(parameter), &wanted) != nil || wanted == nil {
		return nil, nil, badRequest("open_revs %.60q is not all or a JSON array of revisions", parameter)
	}
	for _, text := range wanted {
		revision, err := parseHistory(text)
		if err != nil {
			return nil, nil, err
		}
		available := false
		for _, leaf := range all {
			if leaf.history.revision() != text && !(latest && leaf.history.has(revision)) {
				continue
			}
			available = true
			if !slices.ContainsFunc(leaves, func(other document) bool { return other.history.revision() == leaf.history.revision() }) {
				leaves = append(leaves, leaf)
			}
		}
		if !available {
			missing = append(missing, text)
		}
	}
	return leaves, missing, nil
}

func (c *call) respondMultipart(results []openRevision) {
	parts := multipart.NewWriter(c)
	c.w.Header().Set("Content-Type", `multipart/mixed; boundary="`+parts.Boundary()+`"`)
	for _, result := range results {
		kind, text := "application/json", []byte(result.OK)
		if text == nil {
			kind += `; error="true"`
			text, _ = marshal(result) // encoding a string cannot fail
		}
		part, err := parts.CreatePart(textproto.MIMEHeader{"Content-Type": {kind}})
		if err != nil {
			return // a write error cannot be reported to the client
		}
		_, _ = part.Write(text)
	}
	_ = parts.Close()
}

// row is one row of an _all_docs response.
type row struct {
	ID    string          `json:"id,omitempty"`
	Key   string          `json:"key"`
	Value *listed         `json:"value,omitempty"`
	Doc   json.RawMessage `json:"doc,omitempty"`
	Error string          `json:"error,omitempty"`
}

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
