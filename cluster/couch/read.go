package couch

import (
	"encoding/json"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"slices"
	"strings"

	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// get serves a document.
func (h *handler) get(c *call) error {
	if err := c.require(web.Read, c.db.at(c.id)); err != nil {
		return err
	}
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

// find returns the document with the given ID. If storeHistory is set, it first stores a derived history, so
// that later revisions descend from the one the client sees.
func (h *handler) find(c *call, id string, storeHistory bool) (document, error) {
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return document{}, err
	}
	found := c.db.get(t, id)
	if !storeHistory || found.recorded || !found.item.Exists() {
		return found, nil
	}
	if err := h.write(c.ctx, c.db, []update{record(id)})[0].err; err != nil {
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
			return err == nil && (found.history.has(revision) || found.closed.has(revision))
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
	for _, wanted := range body.Docs {
		if c.db.checkID(wanted.ID) == nil {
			records = append(records, record(wanted.ID))
		}
	}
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

// bulkGetResult returns the _bulk_get result for one document.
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

// respondMultipart writes results as multipart/mixed, one part each.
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
