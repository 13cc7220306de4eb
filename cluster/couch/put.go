package couch

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/cluster/web"
)

func (h *handler) put(c *call) error {
	return h.writeBody(c, func(string) string { return c.id })
}

// post writes the document in the body, and generates an ID if it has none.
func (h *handler) post(c *call) error {
	return h.writeBody(c, func(id string) string { return cmp.Or(id, newID()) })
}

// writeBody writes the document in the body, under the ID that name returns for its _id. The document's
// revision may also be given in the URL or a header.
func (h *handler) writeBody(c *call, name func(id string) string) error {
	var body json.RawMessage
	if err := c.readBody(&body); err != nil {
		return err
	}
	doc, err := c.db.parseDocument(body)
	if err == nil {
		err = c.setRevision(&doc)
	}
	if err == nil {
		doc.id = name(doc.id)
		err = h.writeOne(c, doc, http.StatusCreated)
	}
	if c.query.Get("new_edits") == "false" {
		return c.forReplicator(err)
	}
	return err
}

func (h *handler) delete(c *call) error {
	doc := clientDocument{id: c.id, deleted: true}
	if err := c.setRevision(&doc); err != nil {
		return err
	}
	return h.writeOne(c, doc, http.StatusOK)
}

func newID() string {
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails
	return hex.EncodeToString(random[:])
}

// setRevision sets doc's base revision from the rev parameter or the If-Match header, if present.
func (c *call) setRevision(doc *clientDocument) (err error) {
	if text := cmp.Or(c.query.Get("rev"), strings.Trim(c.r.Header.Get("If-Match"), `"`)); text != "" {
		doc.revision, err = parseHistory(text)
	}
	return err
}

type writeResult struct {
	OK     bool   `json:"ok,omitempty"`
	ID     string `json:"id"`
	Rev    string `json:"rev,omitempty"`
	Error  string `json:"error,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (h *handler) writeOne(c *call, doc clientDocument, status int) error {
	if err := c.mayWrite(doc.id); err != nil {
		return err
	}
	change := edit
	if c.query.Get("new_edits") == "false" {
		change = replicated
	}
	made := h.write(c.ctx, c.db, []update{change(doc)})[0]
	if made.err != nil {
		return made.err
	}
	c.w.Header().Set("ETag", `"`+made.revision+`"`)
	return c.respond(status, writeResult{OK: true, ID: doc.id, Rev: made.revision})
}

// mayWrite returns an error if id is invalid or the caller may not write the document.
func (c *call) mayWrite(id string) error {
	if err := c.db.checkID(id); err != nil {
		return err
	}
	return c.require(web.Write, c.db.at(id))
}

// bulkDocument is a document of a _bulk_docs request, and its index there.
type bulkDocument struct {
	clientDocument
	place int
}

// bulkDocs writes many documents, each of which succeeds or fails independently. With new_edits=false,
// which replicators use, the response lists only the failures.
func (h *handler) bulkDocs(c *call) error {
	var body struct {
		Docs     []json.RawMessage `json:"docs"`
		NewEdits *bool             `json:"new_edits"`
	}
	if err := c.readBody(&body); err != nil {
		return err
	}
	if body.Docs == nil {
		return badRequest("POST body must include `docs` parameter.")
	}
	if err := checkCount(len(body.Docs)); err != nil {
		return err
	}
	change, replicates := edit, body.NewEdits != nil && !*body.NewEdits
	if replicates {
		change = replicated
	}
	results := make([]writeResult, len(body.Docs))
	fail := func(place int, id string, err error) {
		if replicates {
			err = c.forReplicator(err)
		}
		failure := couchErrorOf(c.rights.Redact(err))
		results[place] = writeResult{ID: id, Error: failure.Code, Reason: failure.Reason}
	}
	docs := make([]bulkDocument, 0, len(body.Docs))
	for i, text := range body.Docs {
		doc, err := c.db.parseDocument(text)
		if doc.id == "" {
			doc.id = newID()
		}
		if err == nil {
			err = c.mayWrite(doc.id)
		}
		if err != nil {
			fail(i, doc.id, err)
			continue
		}
		docs = append(docs, bulkDocument{doc, i})
	}
	if replicates {
		t, err := h.node.ReadAt(c.ctx, 0)
		if err != nil {
			return err
		}
		c.db.sortReplicated(t, docs)
	}
	updates := make([]update, len(docs))
	for i, doc := range docs {
		updates[i] = change(doc.clientDocument)
	}
	for i, made := range h.write(c.ctx, c.db, updates) {
		results[docs[i].place] = writeResult{OK: true, ID: made.id, Rev: made.revision}
		if made.err != nil {
			fail(docs[i].place, made.id, made.err)
		}
	}
	// Nothing was written. A replicator would skip for good the documents that are refused one by one.
	if err := c.permit.Refusal(); err != nil {
		return err
	}
	if replicates {
		results = slices.DeleteFunc(results, func(r writeResult) bool { return r.OK })
	}
	return c.respond(http.StatusCreated, results)
}
