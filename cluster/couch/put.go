package couch

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"

	"example.com/gstate/cluster/web"
)

// put writes the document that the URL names.
func (h *handler) put(c *call) error {
	doc, err := c.readDocument()
	if err != nil {
		return err
	}
	doc.id = c.id
	return h.writeOne(c, doc, http.StatusCreated)
}

// post writes the document in the body, and generates an ID if it has none.
func (h *handler) post(c *call) error {
	doc, err := c.readDocument()
	if err != nil {
		return err
	}
	if doc.id == "" {
		doc.id = newID()
	}
	return h.writeOne(c, doc, http.StatusCreated)
}

// delete removes the document that the URL names.
func (h *handler) delete(c *call) error {
	doc := clientDocument{id: c.id, deleted: true}
	if err := c.setRevision(&doc); err != nil {
		return err
	}
	return h.writeOne(c, doc, http.StatusOK)
}

// newID returns a random document ID.
func newID() string {
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails
	return hex.EncodeToString(random[:])
}

// readDocument reads the document in the body. Its revision may also be given in the URL or a header.
func (c *call) readDocument() (clientDocument, error) {
	var body json.RawMessage
	if err := c.readBody(&body); err != nil {
		return clientDocument{}, err
	}
	doc, err := c.db.parseDocument(body)
	if err != nil {
		return doc, err
	}
	return doc, c.setRevision(&doc)
}

// setRevision sets doc's base revision from the rev parameter or the If-Match header, if present.
func (c *call) setRevision(doc *clientDocument) (err error) {
	text := c.query.Get("rev")
	if text == "" {
		text = strings.Trim(c.r.Header.Get("If-Match"), `"`)
	}
	if text != "" {
		doc.revision, err = parseHistory(text)
	}
	return err
}

// writeResult is the result of writing one document.
type writeResult struct {
	OK     bool   `json:"ok,omitempty"`
	ID     string `json:"id"`
	Rev    string `json:"rev,omitempty"`
	Error  string `json:"error,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// writeOne writes a document and responds with its revision.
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
	if err := checkCount(len(body.Docs)); err != nil {
		return err
	}
	change, replicates := edit, body.NewEdits != nil && !*body.NewEdits
	if replicates {
		change = replicated
	}
	results := make([]writeResult, len(body.Docs))
	var updates []update
	var places []int
	for i, text := range body.Docs {
		doc, err := c.db.parseDocument(text)
		if doc.id == "" {
			doc.id = newID()
		}
		if err == nil {
			err = c.mayWrite(doc.id)
		}
		if err != nil {
			results[i] = c.failedWrite(doc.id, err)
			continue
		}
		updates, places = append(updates, change(doc)), append(places, i)
	}
	for i, made := range h.write(c.ctx, c.db, updates) {
		results[places[i]] = writeResult{OK: true, ID: made.id, Rev: made.revision}
		if made.err != nil {
			results[places[i]] = c.failedWrite(made.id, made.err)
		}
	}
	if replicates {
		results = failures(results)
	}
	return c.respond(http.StatusCreated, results)
}

func (c *call) failedWrite(id string, err error) writeResult {
	failure := couchErrorOf(c.rights.Redact(err))
	return writeResult{ID: id, Error: failure.Code, Reason: failure.Reason}
}

// failures returns the results of the failed writes. It never returns nil.
func failures(all []writeResult) []writeResult {
	failed := []writeResult{}
	for _, w := range all {
		if !w.OK {
			failed = append(failed, w)
		}
	}
	return failed
}
