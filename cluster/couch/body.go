package couch

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	// MaxBodyBytes is the size limit of a request body (16 MiB). A larger body gets
	// status 413. Each document must also fit in one write, 4 MiB.
	MaxBodyBytes = 16 << 20
	// MaxDocuments is the maximum number of documents that one request may contain
	// or name. A request with more gets status 413.
	MaxDocuments = 1 << 16
)

// checkCount refuses a request with too many documents.
func checkCount(n int) error {
	if n > MaxDocuments {
		return &refusal{http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("The request has %d documents, the limit is %d.", n, MaxDocuments)}
	}
	return nil
}

// readBody decodes the body of a request into dst, and returns what it has read. It
// waits for it until the call's time is over.
func (c *call) readBody(dst any) error {
	if c.r.ContentLength > MaxBodyBytes {
		return &refusal{http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("The body has %d bytes, the limit is %d.", c.r.ContentLength, MaxBodyBytes)}
	}
	deadline, _ := c.ctx.Deadline()
	// Without it the server's own bounds the body. After the last byte the server takes it
	// back by itself.
	_ = http.NewResponseController(c.w).SetReadDeadline(deadline)
	text, err := c.memory.Read(c.ctx, http.MaxBytesReader(c.w, c.r.Body, MaxBodyBytes), c.r.ContentLength)
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return &refusal{http.StatusRequestEntityTooLarge, "too_large", tooLarge.Error()}
	}
	if errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrTooLarge) {
		return err
	}
	if err != nil {
		return badRequest("Cannot read the request body: %v", err)
	}
	return decode(text, dst)
}

// decode reads JSON whose numbers lose no digits.
func decode(text []byte, dst any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(dst); err != nil {
		return badRequest("invalid UTF-8 JSON: %v", err)
	}
	if _, err := decoder.Token(); err != io.EOF {
		return badRequest("invalid UTF-8 JSON: unexpected data after the value")
	}
	return nil
}

// sent is a document as a client sends it.
type sent struct {
	id string
	// revision is the one on which the client has based it, or with revisions of its
	// own this one, with those that led to it.
	revision history
	deleted  bool
	content  tree.Value
	size     int
}

// special are the members that CouchDB has a meaning for.
type special struct {
	ID          string         `json:"_id"`
	Rev         string         `json:"_rev"`
	Deleted     bool           `json:"_deleted,omitempty"`
	Revisions   *revisionList  `json:"_revisions,omitempty"`
	Attachments map[string]any `json:"_attachments,omitempty"`
}

// revisionList is how clients have a history.
type revisionList struct {
	Start int64    `json:"start"`
	IDs   []string `json:"ids"`
}

// parseMembers reads an object that a client sends: what has a meaning for CouchDB, and
// the other members.
func (d database) parseMembers(text json.RawMessage) (own special, content map[string]tree.Value, err error) {
	if err := decode(text, &own); err != nil {
		return own, nil, err
	}
	var members map[string]any
	if err := decode(text, &members); err != nil || members == nil {
		return own, nil, badRequest("Document must be a JSON object")
	}
	content = make(map[string]tree.Value, len(members))
	for name, member := range members {
		if strings.HasPrefix(name, "_") {
			continue
		}
		if content[name], err = tree.ValueOf(d.inward(member)); err != nil {
			return own, nil, fmt.Errorf("field %.60q: %w", name, err)
		}
	}
	return own, content, nil
}

// parseDocument reads a document.
func (d database) parseDocument(text json.RawMessage) (sent, error) {
	own, content, err := d.parseMembers(text)
	doc := sent{id: own.ID, deleted: own.Deleted, content: tree.ObjectValue(content), size: len(text)}
	switch {
	case err != nil:
	case len(own.Attachments) > 0:
		err = forbidden("Attachments are not supported.")
	case own.Revisions != nil:
		doc.revision, err = newHistory(own.Revisions.Start, own.Revisions.IDs)
	case own.Rev != "":
		doc.revision, err = parseHistory(own.Rev)
	}
	return doc, err
}

// GState writes a link as {"_": "$ref", "path": ["users", "anna"]}, and means the
// path in its own state: that is the database.
const (
	linkMember = "_"
	linkForm   = "$ref"
)

// inward returns content of a client as it stands in the tree: with links.
func (d database) inward(content any) any {
	switch v := content.(type) {
	case []any:
		for i := range v {
			v[i] = d.inward(v[i])
		}
	case map[string]any:
		if path, ok := linkOf(v); ok {
			return d.path.Child(path...)
		}
		for key := range v {
			v[key] = d.inward(v[key])
		}
	}
	return content
}

// linkOf returns the keys of the path that a link of GState leads along.
func linkOf(v map[string]any) (keys []string, ok bool) {
	if v[linkMember] != linkForm {
		return nil, false
	}
	switch path := v["path"].(type) {
	case string:
		keys = strings.Split(path, ".")
	case []any:
		for _, key := range path {
			switch key := key.(type) {
			case string:
				keys = append(keys, key)
			case json.Number:
				keys = append(keys, key.String())
			default:
				return nil, false
			}
		}
	default:
		return nil, false
	}
	if len(keys) > 0 && keys[0] == "#" {
		keys = keys[1:]
	}
	return keys, true
}

// outward is the reverse of inward. A link that leads out of the database is null.
func (d database) outward(v tree.Value) tree.Value {
	switch v.Kind() {
	case tree.Link:
		path := v.Link()
		if !path.HasPrefix(d.path) {
			return tree.NullValue()
		}
		keys := make([]tree.Value, 0, len(path))
		for _, key := range path[len(d.path):] {
			keys = append(keys, tree.StringValue(key))
		}
		return tree.ObjectValue(map[string]tree.Value{linkMember: tree.StringValue(linkForm), "path": tree.ArrayValue(keys...)})
	case tree.Array:
		elements := make([]tree.Value, 0, v.Len())
		for _, element := range v.Elements() {
			elements = append(elements, d.outward(element))
		}
		return tree.ArrayValue(elements...)
	case tree.Object:
		members := make(map[string]tree.Value, v.Len())
		for key, member := range v.Members() {
			members[key] = d.outward(member)
		}
		return tree.ObjectValue(members)
	}
	return v
}

// answerTimeout is how long a client may take to read a piece of an answer.
const answerTimeout = 30 * time.Second

// answer sends a body as JSON.
func (c *call) answer(status int, body any) error {
	text, err := marshal(body)
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	_, _ = c.Write(text) // that the client is gone is nothing that anybody could be told
	return nil
}

// Write sends a piece of an answer, for which the client has some time.
func (c *call) Write(piece []byte) (int, error) {
	err := http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(answerTimeout))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return c.w.Write(piece)
}

// pieceBytes is the size of the pieces in which long answers are sent.
const pieceBytes = 32 << 10

// list sends an object whose last member is an array, element by element, so that no
// list is held in memory. An error ends the answer early, which clients notice.
func (c *call) list(head string, elements iter.Seq2[any, error]) {
	c.w.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriterSize(c, pieceBytes) // it remembers its error
	out.WriteString(head + "[")
	separator := "\n"
	for element, err := range elements {
		text, unfit := marshal(element)
		if err != nil || unfit != nil {
			panic(http.ErrAbortHandler)
		}
		out.WriteString(separator)
		if _, err := out.Write(text); err != nil {
			return
		}
		separator = ","
	}
	out.WriteString("]}\n")
	_ = out.Flush()
}

// marshal returns a line of JSON.
func marshal(v any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return text.Bytes(), err
}
