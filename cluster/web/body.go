package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/httpapi/strictjson"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// MaxBodyBytes is the size limit of a JSON request body (6 MiB). It leaves space
// for the largest write, 4 MiB, in base64. A larger body gets status 413.
const MaxBodyBytes = 6 << 20

// readBody returns the whole request body as UTF-8. It reads only until ctx's deadline, so that a stalled
// client cannot hold the connection forever. It fails if the caller has been revoked meanwhile.
// Later calls return the same result.
func (c *call) readBody(ctx context.Context) ([]byte, error) {
	if !c.bodyRead {
		c.body, c.bodyErr = c.receiveBody(ctx, MaxBodyBytes, c.memory.ReadBody)
		c.bodyRead = true
	}
	return c.body, c.bodyErr
}

// receiveBody passes a body of at most limit bytes to read, with its length or -1.
func (c *call) receiveBody(ctx context.Context, limit int64, read func(context.Context, io.Reader, int64) ([]byte, error)) ([]byte, error) {
	if err := checkContentType(c.r); err != nil {
		return nil, err
	}
	if c.r.ContentLength > limit {
		return nil, fmt.Errorf("%w: body has %d bytes, the limit is %d", cluster.ErrTooLarge, c.r.ContentLength, limit)
	}
	// If w does not support deadlines, only the server's own timeouts apply. After an error, the deadline
	// keeps the server from blocking while it discards the rest of the body.
	deadline, _ := ctx.Deadline()
	_ = http.NewResponseController(c.w).SetReadDeadline(deadline)
	body, err := read(ctx, http.MaxBytesReader(permit.Unguarded(c.w), c.r.Body, limit), c.r.ContentLength)
	if err != nil {
		return nil, bodyError(err)
	}
	// If middleware has read the body, the server is already reading to detect a disconnect, and would mistake a timeout for one.
	_ = http.NewResponseController(c.w).SetReadDeadline(time.Time{})
	if err := c.permit.ConfirmIfOld(); err != nil {
		return nil, err
	}
	return body, nil
}

func bodyError(err error) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("%w: body exceeds the limit of %d bytes", cluster.ErrTooLarge, tooLarge.Limit)
	}
	if errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrTooLarge) {
		return err
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("timed out reading the request body; nothing was applied: %w", context.DeadlineExceeded)
	}
	return invalid("cannot read the request body: %v", err)
}

// formType is curl's default Content-Type for a request body.
const formType = "application/x-www-form-urlencoded"

// checkContentType rejects a body that is compressed or declares a type other than JSON. A missing type
// and curl's default are treated as JSON; real form data then fails to parse.
func checkContentType(r *http.Request) error {
	header := r.Header
	if encoding := header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return invalid("Content-Encoding %.40q is not supported: send the body uncompressed", encoding)
	}
	text, given, err := single(header, "Content-Type")
	if err != nil || !given || text == jsonType || isMergePatch(r) {
		return err
	}
	if kind, _, err := mime.ParseMediaType(text); err != nil || kind != jsonType && kind != formType {
		return invalid("Content-Type %.40q is not %s", text, jsonType)
	}
	return nil
}

// readFields reads a body that is an object with the required fields, and perhaps the optional ones.
func (c *call) readFields(ctx context.Context, required []string, optional ...string) (fields, error) {
	body, err := c.readBody(ctx)
	if err != nil {
		return nil, err
	}
	read, err := parseFields(body, slices.Concat(required, optional)...)
	for _, name := range required {
		if err == nil && !read.has(name) {
			err = invalid("%q is missing", name)
		}
	}
	return read, inField("body", err)
}

// readUnconditional is like readFields, for a request that would ignore conditional headers.
func (c *call) readUnconditional(ctx context.Context, required []string, optional ...string) (fields, error) {
	if err := rejectConditions(c.r.Header); err != nil {
		return nil, err
	}
	return c.readFields(ctx, required, optional...)
}

// fields maps the field names of a JSON object to their raw values. Package tree parses the values, so
// that numbers keep their precision and duplicate keys are rejected.
type fields map[string]span

// span is a part of a request body. The zero value is an absent field.
type span struct {
	text []byte
	// text starts at body[offset].
	body   []byte
	offset int
}

// locate replaces the offset in an error from parsing s.text with a line and column of the body.
func (s span) locate(err error) error {
	if syntax, ok := errors.AsType[*tree.JSONError](err); ok {
		return textfile.LocateJSONError(s.body, &tree.JSONError{Offset: s.offset + syntax.Offset, Err: syntax.Err})
	}
	return err
}

// has reports whether the named field is present, even if it is null.
func (f fields) has(name string) bool {
	_, ok := f[name]
	return ok
}

func (f fields) value(name string) (tree.Value, error) {
	value, err := tree.ParseJSON(f[name].text)
	return value, inField(name, f[name].locate(err))
}

func (f fields) elements(name string) ([]any, error) {
	list, err := f.value(name)
	if err != nil {
		return nil, err
	}
	if list.Kind() != tree.Array {
		return nil, inField(name, invalid("expected an array, got %v", list.Kind()))
	}
	elements := make([]any, 0, list.Len())
	for _, element := range list.Elements() {
		elements = append(elements, element)
	}
	return elements, nil
}

func (f fields) revision(name string) (uint64, error) {
	return parseRevision(name, string(f[name].text))
}

func (f fields) ttl(name string) (time.Duration, error) {
	text, err := f.value(name)
	if err != nil {
		return 0, err
	}
	if text.Kind() != tree.String {
		return 0, invalid("%s %.40s is not a duration string, such as \"30s\"", name, f[name].text)
	}
	return parseTTL(name, text.Str())
}

// onLeaveOps parses the named field as a list of operations that run when an item is deleted.
func (f fields) onLeaveOps(name string) (ops []cluster.Op, err error) {
	r := newBodyReader(f[name])
	if err := readClauses(r, name, onLeaveForms, nil, &ops); err != nil {
		return nil, err
	}
	return ops, r.End("object")
}

func (f fields) path(name string) (tree.Path, error) {
	value, err := f.value(name)
	if err != nil {
		return nil, err
	}
	path, err := pathOf(value)
	return path, inField(name, err)
}

// query builds a query from the fields named by shape and path. Either field may be absent.
func (f fields) query(shape, path string) (tree.Query, error) {
	if !f.has(path) {
		return newQuery(f[shape], nil)
	}
	at, err := f.path(path)
	if err != nil {
		return tree.Query{}, err
	}
	return newQuery(f[shape], &at)
}

// pathOf converts value to a path. The value is a path string or an array of literal keys.
func pathOf(value tree.Value) (tree.Path, error) {
	switch value.Kind() {
	case tree.String:
		return tree.ParsePath(value.Str())
	case tree.Array:
		path := make(tree.Path, 0, value.Len())
		for i, key := range value.Elements() {
			if key.Kind() != tree.String {
				return nil, invalid("path key at index %d: expected a string, got %v", i, key.Kind())
			}
			path = append(path, key.Str())
		}
		return path, path.Validate()
	}
	return nil, invalid("expected a path (a string or an array of keys), got %v", value.Kind())
}

// inField prefixes err with a field name. It returns nil if err is nil.
func inField(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

// bodyReader parses a request body strictly.
type bodyReader struct {
	strictjson.Reader
	input span
}

// newBodyReader returns a reader of input whose errors give the line and column in the body.
func newBodyReader(input span) bodyReader {
	return bodyReader{strictjson.NewReader(input.text, func(offset int64, err error) error {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("unexpected end of JSON")
		}
		return invalid("%v", textfile.JSONErrorAt(input.body, input.offset+int(offset), err))
	}), input}
}

// parseFields parses a body that is a single object with only the known fields.
func parseFields(body []byte, known ...string) (fields, error) {
	r := newBodyReader(span{text: body, body: body})
	read, err := r.fields(known)
	if err == nil {
		err = r.End("object")
	}
	return read, err
}

// fields reads an object with only the known fields.
func (r bodyReader) fields(known []string) (fields, error) {
	read := fields{}
	return read, r.object(known, func(name string) error {
		value, err := r.span()
		read[name] = value
		return err
	})
}

// span reads any value.
func (r bodyReader) span() (span, error) {
	text, err := r.Raw()
	return span{text, r.input.body, r.input.offset + int(r.Offset()) - len(text)}, err
}

// clause is like fields, but faster, for each of the thousands of objects in a list. It reports a syntax
// error before any other error of the object. It overwrites read, and usually returns it.
func (r bodyReader) clause(known []string, read fields) (fields, error) {
	object, err := r.span()
	if err != nil {
		return nil, err
	}
	clear(read)
	for member := range strictjson.Members(object.text) {
		i := slices.IndexFunc(known, func(name string) bool { return name == string(member.Name) })
		if i < 0 || read.has(known[i]) {
			clear(read)
			break
		}
		read[known[i]] = span{object.text[member.Start:member.End], object.body, object.offset + member.Start}
	}
	if len(read) == 0 { // an error, or a name with an escape sequence
		return newBodyReader(object).fields(known)
	}
	return read, nil
}

// object is like Object, but accepts only the known fields.
func (r bodyReader) object(known []string, field func(name string) error) error {
	return r.Object(func(name string) error {
		if !slices.Contains(known, name) {
			return invalid("%s", errtext.UnknownField(name, known))
		}
		return field(name)
	})
}
