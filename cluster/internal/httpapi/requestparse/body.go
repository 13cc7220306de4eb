package requestparse

import (
	"cmp"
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
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/strictjson"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// BodyError explains an error in reading a body to its sender.
func BodyError(err error) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("%w: body exceeds the limit of %d bytes", cluster.ErrTooLarge, tooLarge.Limit)
	}
	if errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrTooLarge) {
		return err
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("timed out reading the request body; nothing was applied: %w", context.DeadlineExceeded)
	}
	return Invalid("cannot read the request body: %v", err)
}

// formType is curl's default Content-Type for a request body.
const formType = "application/x-www-form-urlencoded"

// CheckContentType rejects a body that is compressed or declares a type other than JSON. A missing type
// and curl's default are treated as JSON; real form data then fails to parse.
func CheckContentType(r *http.Request) error {
	header := r.Header
	if encoding := header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return Invalid("Content-Encoding %.40q is not supported: send the body uncompressed", encoding)
	}
	text, given, err := Single(header, "Content-Type")
	if err != nil || !given || text == jsonwrite.MediaType || IsMergePatch(r) {
		return err
	}
	if kind, _, err := mime.ParseMediaType(text); err != nil || kind != jsonwrite.MediaType && kind != formType {
		return Invalid("Content-Type %.40q is not %s", text, jsonwrite.MediaType)
	}
	return nil
}

// Fields maps the field names of a JSON object to their raw values. Package tree parses the values, so
// that numbers keep their precision and duplicate keys are rejected.
type Fields map[string]Span

// Span is a part of a request body. The zero value is an absent field.
type Span struct {
	Text []byte
	// Text starts at Body[offset].
	Body   []byte
	offset int
}

// locate replaces the offset in an error from parsing s.Text with a line and column of the body.
func (s Span) locate(err error) error {
	if syntax, ok := errors.AsType[*tree.JSONError](err); ok {
		return textfile.LocateJSONError(s.Body, &tree.JSONError{Offset: s.offset + syntax.Offset, Err: syntax.Err})
	}
	return err
}

// Has reports whether the named field is present, even if it is null.
func (f Fields) Has(name string) bool {
	_, ok := f[name]
	return ok
}

// Value parses a field as any JSON value.
func (f Fields) Value(name string) (tree.Value, error) {
	value, err := tree.ParseJSON(f[name].Text)
	return value, InField(name, f[name].locate(err))
}

func (f Fields) elements(name string) ([]any, error) {
	list, err := f.Value(name)
	if err != nil {
		return nil, err
	}
	if list.Kind() != tree.Array {
		return nil, InField(name, Invalid("expected an array, got %v", list.Kind()))
	}
	elements := make([]any, 0, list.Len())
	for _, element := range list.Elements() {
		elements = append(elements, element)
	}
	return elements, nil
}

// Revision parses a field as a revision.
func (f Fields) Revision(name string) (uint64, error) {
	return Revision(name, string(f[name].Text))
}

// TTL parses a field as a TTL.
func (f Fields) TTL(name string) (time.Duration, error) {
	text, err := f.Value(name)
	if err != nil {
		return 0, err
	}
	if text.Kind() != tree.String {
		return 0, Invalid("%s %.40s is not a duration string, such as \"30s\"", name, f[name].Text)
	}
	return TTL(name, text.Str())
}

// onLeaveOps parses the named field as a list of operations that run when an item is deleted.
func (f Fields) onLeaveOps(name string) (ops []cluster.Op, err error) {
	r := NewBodyReader(f[name])
	if err := ReadClauses(r, name, OnLeaveForms, nil, &ops); err != nil {
		return nil, err
	}
	return ops, r.End("object")
}

// Path parses a field as dotted text or an array of keys.
func (f Fields) Path(name string) (tree.Path, error) {
	value, err := f.Value(name)
	if err != nil {
		return nil, err
	}
	path, err := pathOf(value)
	return path, InField(name, err)
}

// Query builds a query from the fields named by shape and path. Either field may be absent.
func (f Fields) Query(shape, path string) (tree.Query, error) {
	if !f.Has(path) {
		return Query(f[shape], nil)
	}
	at, err := f.Path(path)
	if err != nil {
		return tree.Query{}, err
	}
	return Query(f[shape], &at)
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
				return nil, Invalid("path key at index %d: expected a string, got %v", i, key.Kind())
			}
			path = append(path, key.Str())
		}
		return path, path.Validate()
	}
	return nil, Invalid("expected a path (a string or an array of keys), got %v", value.Kind())
}

// InField prefixes err with a field name. It returns nil if err is nil.
func InField(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

// BodyReader parses a request body strictly.
type BodyReader struct {
	strictjson.Reader
	input Span
}

// NewBodyReader returns a reader of input whose errors give the line and column in the body.
func NewBodyReader(input Span) BodyReader {
	return BodyReader{strictjson.NewReader(input.Text, func(offset int64, err error) error {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("unexpected end of JSON")
		}
		return Invalid("%v", textfile.JSONErrorAt(input.Body, input.offset+int(offset), err))
	}), input}
}

// Object parses a body that is a single object with only the known fields.
func Object(body []byte, known ...string) (Fields, error) {
	r := NewBodyReader(Span{Text: body, Body: body})
	read := Fields{}
	err := r.fields(known, read)
	if err == nil {
		err = r.End("object")
	}
	return read, err
}

// fields reads an object with only the known fields. It overwrites read, which the clauses of a long list share.
func (r BodyReader) fields(known []string, read Fields) error {
	clear(read)
	return r.KnownFields(known, func(name string) error {
		text, err := r.Raw()
		read[name] = Span{text, r.input.Body, r.input.offset + int(r.Offset()) - len(text)}
		return err
	})
}

// KnownFields is like Object, but accepts only the known fields.
func (r BodyReader) KnownFields(known []string, field func(name string) error) error {
	return r.Object(func(name string) error {
		if !slices.Contains(known, name) {
			return Invalid("%s", errtext.UnknownField(name, known))
		}
		return field(name)
	})
}

// Invalid returns an error that matches cluster.ErrInvalid.
func Invalid(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{cluster.ErrInvalid}, args...)...)
}

// QuotaOp returns the operation that sets limits for the path or the pattern in body.
func QuotaOp(body Fields, limits cluster.Quota) (cluster.Op, error) {
	switch {
	case body.Has("path") && body.Has("pattern"):
		return cluster.Op{}, fmt.Errorf(`%w: give "path" or "pattern", not both`, cluster.ErrInvalid)
	case body.Has("path"):
		path, err := body.Path("path")
		return cluster.SetQuota(path, limits), err
	case !body.Has("pattern"):
		return cluster.Op{}, fmt.Errorf(`%w: "path" is missing; give it or "pattern"`, cluster.ErrInvalid)
	}
	pattern, err := body.Value("pattern")
	if err == nil && pattern.Kind() != tree.String {
		err = fmt.Errorf(`%w: "pattern" must be a string such as "tenants.*"`, cluster.ErrInvalid)
	}
	return cluster.SetQuotaPattern(pattern.Str(), limits), err
}

// LeaderZones parses the named field as a value of Settings.LeaderZones. An empty string removes the list.
func (f Fields) LeaderZones(name string) (string, error) {
	value, err := f.Value(name)
	if err == nil && value.Kind() != tree.String {
		err = Invalid(`%s %.40s is not a string, such as "west,east"`, name, f[name].Text)
	}
	return cmp.Or(value.Str(), cluster.NoLeaderZones), err
}

// Limit parses the named field as a positive integer.
func (f Fields) Limit(name string) (uint64, error) {
	value, err := f.Value(name)
	if err == nil && value.Int() < 1 {
		err = Invalid("%s %.40s is not a positive integer", name, f[name].Text)
	}
	return uint64(value.Int()), err
}
