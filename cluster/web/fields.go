package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/strictjson"
	"example.com/gstate/cluster/textfile"
	"example.com/gstate/tree"
)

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

// value parses the named field as a value.
func (f fields) value(name string) (tree.Value, error) {
	value, err := tree.ParseJSON(f[name].text)
	return value, inField(name, f[name].locate(err))
}

// elements parses the named field as an array.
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

// revision parses the named field as a revision.
func (f fields) revision(name string) (uint64, error) {
	return parseRevision(name, string(f[name].text))
}

// ttl parses the named field as a lease TTL.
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

// path parses the named field as a path.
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
		var text json.RawMessage
		err := r.Decode(&text)
		read[name] = span{text, r.input.body, r.input.offset + int(r.Offset()) - len(text)}
		return err
	})
}

// object is like Object, but accepts only the known fields.
func (r bodyReader) object(known []string, field func(name string) error) error {
	return r.Object(func(name string) error {
		if !slices.Contains(known, name) {
			return invalid("unknown field %.40q, expected one of %q", name, known)
		}
		return field(name)
	})
}
