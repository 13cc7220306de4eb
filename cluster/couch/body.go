package couch

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/tree"
)

const (
	// MaxBodyBytes is the size limit of a request body (16 MiB), both before and after
	// decompression. A larger body gets status 413. Each document must also fit in
	// one write, 4 MiB.
	MaxBodyBytes = 16 << 20
	// MaxDocuments is the maximum number of documents that one request may contain
	// or name. A request with more gets status 413.
	MaxDocuments = 1 << 16
)

func checkCount(n int) error {
	if n > MaxDocuments {
		return &couchError{http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("The request has %d documents, the limit is %d.", n, MaxDocuments)}
	}
	return nil
}

// readBody decodes the request body into dst. It fails if the caller has been revoked meanwhile.
func (c *call) readBody(dst any) error {
	text, err := c.readText()
	if err != nil {
		return err
	}
	if err := c.permit.ConfirmIfOld(); err != nil {
		return err
	}
	return decode(text, dst)
}

// readText returns the decompressed request body. It reads only until the request's deadline.
func (c *call) readText() ([]byte, error) {
	if c.r.ContentLength > MaxBodyBytes {
		return nil, &couchError{http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("The body has %d bytes, the limit is %d.", c.r.ContentLength, MaxBodyBytes)}
	}
	deadline, _ := c.ctx.Deadline()
	// If w does not support deadlines, only the server's own timeouts apply.
	_ = http.NewResponseController(c.w).SetReadDeadline(deadline)
	body, length := http.MaxBytesReader(permit.Unguarded(c.w), c.r.Body, MaxBodyBytes), c.r.ContentLength
	switch encoding := strings.ToLower(strings.Join(c.r.Header.Values("Content-Encoding"), ",")); encoding {
	case "", "identity":
	case "gzip", "x-gzip":
		expanded, err := gzip.NewReader(body)
		if err != nil {
			return nil, readError(err)
		}
		body, length = http.MaxBytesReader(permit.Unguarded(c.w), expanded, MaxBodyBytes), -1
	default:
		return nil, &couchError{http.StatusUnsupportedMediaType, "bad_content_type", fmt.Sprintf("Content-Encoding %.40q is not gzip or identity.", encoding)}
	}
	text, err := c.memory.ReadBody(c.ctx, body, length)
	if err == nil {
		// If middleware has read the body, the server is already reading to detect a disconnect, and would mistake a timeout for one.
		_ = http.NewResponseController(c.w).SetReadDeadline(time.Time{})
	}
	return text, readError(err)
}

// readError returns the client's error for a failure to read the request body.
func readError(err error) error {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return &couchError{http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("The body exceeds the limit of %d bytes.", MaxBodyBytes)}
	}
	if err == nil || errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrTooLarge) {
		return err
	}
	return badRequest("Cannot read the request body: %v", err)
}

// decode parses a single JSON value, preserving the precision of numbers.
func decode(text []byte, dst any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(dst)
	switch {
	case err == io.EOF:
		return badRequest("invalid UTF-8 JSON: %v", io.ErrUnexpectedEOF)
	case err != nil:
		return badRequest("invalid UTF-8 JSON: %v", err)
	case len(bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n")) > 0:
		return badRequest("invalid UTF-8 JSON: unexpected data after the value")
	}
	return nil
}

// clientDocument is a document received from a client.
type clientDocument struct {
	id string
	// revision is the revision that the client's edit is based on. With new_edits=false, it is the
	// document's own revision and its ancestors.
	revision history
	deleted  bool
	content  tree.Value
	size     int
}

// reservedFields holds the document fields that CouchDB reserves.
type reservedFields struct {
	ID          string         `json:"_id"`
	Rev         string         `json:"_rev"`
	Deleted     bool           `json:"_deleted,omitempty"`
	Revisions   *revisionList  `json:"_revisions,omitempty"`
	Attachments map[string]any `json:"_attachments,omitempty"`
}

// specialMembers lists the members with a leading underscore that CouchDB accepts in a document. Those
// that are not in reservedFields are ignored.
var specialMembers = []string{
	"_id", "_rev", "_deleted", "_revisions", "_attachments", "_conflicts", "_deleted_conflicts", "_local_seq", "_revs_info",
	"_replication_id", "_replication_state", "_replication_state_reason", "_replication_state_time", "_replication_stats",
}

// revisionList is the wire form of a history, as in the _revisions field.
type revisionList struct {
	Start int64    `json:"start"`
	IDs   []string `json:"ids"`
}

// parseMembers splits a document from a client into its reserved fields and its content.
func (d database) parseMembers(text json.RawMessage) (own reservedFields, content map[string]tree.Value, err error) {
	own, content, ok := parsePlainMembers(text)
	if ok {
		return own, content, nil
	}
	return d.parseAnyMembers(text)
}

// parsePlainMembers is parseMembers for a valid document that means the same in the tree's JSON, which is
// several times faster to parse. It reports false for any other, such as one with a link or a duplicate key.
func parsePlainMembers(text json.RawMessage) (own reservedFields, content map[string]tree.Value, ok bool) {
	parsed, err := tree.ParseJSON(text)
	if err != nil || parsed.Kind() != tree.Object || contains(parsed, func(v tree.Value) bool { return isLink(v) || v.Kind() == tree.Bytes }) {
		return reservedFields{}, nil, false
	}
	content = make(map[string]tree.Value, parsed.Len())
	hasOthers := false
	for name, member := range parsed.Members() {
		switch {
		case !strings.HasPrefix(name, "_"):
			content[name] = member
		case name == "_id" && member.Kind() == tree.String:
			own.ID = member.Str()
		case name == "_rev" && member.Kind() == tree.String:
			own.Rev = member.Str()
		case slices.Contains(specialMembers, name):
			hasOthers = true
		default:
			return reservedFields{}, nil, false
		}
	}
	if hasOthers {
		err = json.Unmarshal(text, &own)
	}
	return own, content, err == nil
}

// parseAnyMembers is parseMembers for any text.
func (d database) parseAnyMembers(text json.RawMessage) (own reservedFields, content map[string]tree.Value, err error) {
	if err := decode(text, &own); err != nil {
		return own, nil, err
	}
	var members map[string]any
	if err := decode(text, &members); err != nil || members == nil {
		return own, nil, badRequest("Document must be a JSON object")
	}
	content = make(map[string]tree.Value, len(members))
	for name, member := range members {
		if slices.Contains(specialMembers, name) {
			continue
		}
		if strings.HasPrefix(name, "_") {
			return own, nil, &couchError{http.StatusBadRequest, "doc_validation", fmt.Sprintf("Bad special document member: %.60s", name)}
		}
		if content[name], err = tree.ValueOf(d.importLinks(member)); err != nil {
			return own, nil, fmt.Errorf("field %.60q: %w", name, err)
		}
	}
	return own, content, nil
}

func (d database) parseDocument(text json.RawMessage) (clientDocument, error) {
	own, content, err := d.parseMembers(text)
	doc := clientDocument{id: own.ID, deleted: own.Deleted, content: tree.ObjectValue(content), size: len(text)}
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

// GState encodes a link as {"_": "$ref", "path": ["users", "anna"]}. The path is relative to GState's own
// state, which is the database.
const (
	linkMember = "_"
	linkForm   = "$ref"
)

// importLinks converts a client's content to its form in the tree, turning GState links into tree links.
func (d database) importLinks(content any) any {
	switch v := content.(type) {
	case json.Number:
		// A long fraction is rounded as in the HTTP API, whereas tree.ValueOf would reject it.
		if number, err := tree.ParseJSON([]byte(v)); err == nil {
			return number
		}
	case []any:
		for i := range v {
			v[i] = d.importLinks(v[i])
		}
	case map[string]any:
		if path, ok := linkOf(v); ok {
			return d.path.Child(path...)
		}
		for key := range v {
			v[key] = d.importLinks(v[key])
		}
	}
	return content
}

// linkOf returns the keys of the target path if v is a GState link.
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

// exportLinks is the inverse of importLinks. A link that points outside the database becomes null.
func (d database) exportLinks(v tree.Value) tree.Value {
	switch v.Kind() {
	case tree.Link:
		if d.isOutside(v) {
			return tree.NullValue()
		}
		path := v.Link()
		keys := make([]tree.Value, 0, len(path))
		for _, key := range path[len(d.path):] {
			keys = append(keys, tree.StringValue(key))
		}
		return tree.ObjectValue(map[string]tree.Value{linkMember: tree.StringValue(linkForm), "path": tree.ArrayValue(keys...)})
	case tree.Array:
		elements := make([]tree.Value, 0, v.Len())
		for _, element := range v.Elements() {
			elements = append(elements, d.exportLinks(element))
		}
		return tree.ArrayValue(elements...)
	case tree.Object:
		members := make(map[string]tree.Value, v.Len())
		for key, member := range v.Members() {
			members[key] = d.exportLinks(member)
		}
		return tree.ObjectValue(members)
	}
	return v
}

// responseTimeout is how long a client may take to read one chunk of a response.
const responseTimeout = 30 * time.Second

func (c *call) respond(status int, body any) error {
	text, err := marshal(body)
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	_, _ = c.Write(text) // a write error cannot be reported to the client
	return nil
}

// Write writes one chunk of the response with a new write deadline.
func (c *call) Write(piece []byte) (int, error) {
	err := http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(responseTimeout))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return c.w.Write(piece)
}

const chunkBytes = 32 << 10

// list streams an object whose last field is an array, one element at a time, so that the encoded list is
// never held in memory. An error aborts the response, which the client detects.
func (c *call) list(head string, elements iter.Seq2[any, error]) {
	c.memory.Repeatable()
	c.w.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriterSize(c, chunkBytes) // write errors are sticky
	out.WriteString(head + "[")
	separator := "\n"
	for element, err := range elements {
		text, unfit := marshal(element)
		if err != nil || unfit != nil || c.r.Context().Err() != nil {
			panic(http.ErrAbortHandler)
		}
		out.WriteString(separator)
		if _, err := out.Write(bytes.TrimSpace(text)); err != nil {
			return
		}
		separator = ",\n" // as in CouchDB, for clients that parse line by line
	}
	out.WriteString("\n]}\n")
	_ = out.Flush()
}

// marshal encodes v as one line of JSON, without escaping HTML.
func marshal(v any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return text.Bytes(), err
}
