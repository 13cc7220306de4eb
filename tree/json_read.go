package tree

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// The special form of bytes in JSON: {"_": "$bytes", "base64": "..."}, standard
// alphabet with padding.
const (
	bytesForm    = "$bytes"
	bytesContent = "base64"
)

// ParseJSON parses exactly one JSON value. It is stricter than encoding/json, so
// that no data changes silently. A number without a fraction or exponent is an Int
// and must fit in an int64; any other number is a Float and must be finite.
// Duplicate keys, reserved keys, invalid UTF-8, unpaired surrogates and trailing
// data are errors.
//
// Two object forms are special:
//
//	{"_": "$bytes", "base64": "aGk="}     a Bytes value
//	{"_": "$ref", "path": "users.anna"}   a Link
//
// A link's path has the syntax of [ParsePath]. The prefix "#.", which the original
// GState uses, is accepted and ignored.
//
// Errors give the byte offset and wrap [ErrInvalid], or [ErrTooLarge] if a limit is
// exceeded. The result shares no memory with data.
func ParseJSON(data []byte) (Value, error) { return strictRules.parseJSON(data, 0) }

// parseJSON is like ParseJSON, for a value nested depth levels deep.
func (r rules) parseJSON(data []byte, depth int) (Value, error) {
	j := jsonReader{rules: r, src: data}
	v, err := j.value(depth)
	if err != nil {
		return Value{}, err
	}
	if j.peek(); j.at < len(data) {
		return Value{}, j.errorf("unexpected data after the value")
	}
	return v, nil
}

// jsonReader is a recursive-descent JSON parser. Its methods advance j.at past what they read, or
// to the position of an error. Package encoding/json is unsuitable: it accepts duplicate keys,
// silently replaces invalid UTF-8, and by default loses the digits of large integers.
type jsonReader struct {
	rules rules // how to treat reserved keys
	src   []byte
	at    int // read offset in src
}

// errorf returns an ErrInvalid error at the current offset.
func (j *jsonReader) errorf(format string, args ...any) error {
	return j.wrap(fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), ErrInvalid))
}

// wrap adds the current offset to err.
func (j *jsonReader) wrap(err error) error { return &JSONError{Offset: j.at, Err: err} }

// peek skips white space and returns the next byte without consuming it, or 0 at the end.
func (j *jsonReader) peek() byte {
	for ; j.at < len(j.src); j.at++ {
		switch c := j.src[j.at]; c {
		case ' ', '\t', '\r', '\n':
		default:
			return c
		}
	}
	return 0
}

// value reads a value that is depth levels below the outermost one.
func (j *jsonReader) value(depth int) (Value, error) {
	if depth > MaxDepth {
		return Value{}, j.wrap(errTooDeep)
	}
	switch c := j.peek(); {
	case c == '{':
		return j.object(depth)
	case c == '[':
		return j.array(depth)
	case c == '"':
		s, err := j.text()
		if err == nil && len(s) > MaxValueBytes {
			err = j.wrap(checkLeafSize(len(s)))
		}
		return StringValue(s), err
	case c == '-' || c >= '0' && c <= '9':
		return j.number()
	default:
		return j.literal()
	}
}

// literal reads null, true or false.
func (j *jsonReader) literal() (Value, error) {
	end := j.at
	for end < len(j.src) && j.src[end] >= 'a' && j.src[end] <= 'z' {
		end++
	}
	var v Value
	switch string(j.src[j.at:end]) {
	case "null":
	case "true":
		v = BoolValue(true)
	case "false":
		v = BoolValue(false)
	default:
		return Value{}, j.errorf("expected a value")
	}
	j.at = end
	return v, nil
}

// number consumes all bytes that can occur in a number before validating them, so that an error
// quotes the whole token.
func (j *jsonReader) number() (Value, error) {
	end := j.at
	for end < len(j.src) && strings.IndexByte("+-.eE0123456789", j.src[end]) >= 0 {
		end++
	}
	v, err := j.rules.number(string(j.src[j.at:end]))
	if err != nil {
		return Value{}, j.wrap(err)
	}
	j.at = end
	return v, nil
}

// array reads an array. The caller has peeked at the bracket and checked depth.
func (j *jsonReader) array(depth int) (Value, error) {
	var elements []Value
	err := j.list(']', func() error {
		v, err := j.value(depth + 1)
		if len(elements) == cap(elements) {
			// append's smaller steps would leave five times the size of a long array in holes of the heap.
			elements = slices.Grow(elements, len(elements))
		}
		elements = append(elements, v)
		return err
	})
	return arrayOf(elements), err
}

// object reads an object. The caller has peeked at the brace and checked depth. Sorting the members
// makes duplicate keys adjacent.
func (j *jsonReader) object(depth int) (Value, error) {
	var members []member
	// The strings of a special form are not stored, so they count towards neither size nor depth.
	// unchecked is the length of the longest string that may belong to one, or -1.
	unchecked := -1
	err := j.list('}', func() error {
		if j.peek() != '"' {
			return j.errorf("expected a key in double quotes")
		}
		key, err := j.text()
		if err != nil {
			return err
		}
		if j.peek() != ':' {
			return j.errorf("expected a colon after the key %q", key)
		}
		j.at++
		if (key == mapKey || key == bytesContent || key == linkContent) && j.peek() == '"' {
			s, err := j.text()
			members = append(members, member{key, StringValue(s)})
			unchecked = max(unchecked, len(s))
			return err
		}
		v, err := j.value(depth + 1)
		members = append(members, member{key, v})
		return err
	})
	if err != nil {
		return Value{}, err
	}
	sortMembers(members)
	v, err := j.rules.object(members)
	if err == nil && unchecked >= 0 && v.Kind() == Object {
		if err = checkLeafSize(unchecked); depth >= MaxDepth {
			err = errTooDeep
		}
	}
	if err != nil {
		return Value{}, j.wrap(err)
	}
	return v, nil
}

// list reads a bracket, parts separated by commas, and the closing bracket.
func (j *jsonReader) list(closing byte, part func() error) error {
	j.at++
	if j.peek() == closing {
		j.at++
		return nil
	}
	for {
		if err := part(); err != nil {
			return err
		}
		switch j.peek() {
		case ',':
			j.at++
		case closing:
			j.at++
			return nil
		default:
			return j.errorf("expected a comma or %q", closing)
		}
	}
}

// text reads a quoted string. The caller has peeked at the opening quote, and must check the
// length, because keys and leaves have different limits.
func (j *jsonReader) text() (string, error) {
	j.at++
	var b []byte
	for start := j.at; j.at < len(j.src); {
		switch c := j.src[j.at]; {
		case c == '"':
			b = append(b, j.src[start:j.at]...)
			if !utf8.Valid(b) {
				return "", j.errorf("string is not UTF-8")
			}
			j.at++
			return string(b), nil
		case c == '\\':
			b = append(b, j.src[start:j.at]...)
			r, err := j.escape()
			if err != nil {
				return "", err
			}
			b = utf8.AppendRune(b, r)
			start = j.at
		case c < ' ':
			return "", j.errorf("control character %#02x in a string", c)
		default:
			j.at++
		}
	}
	return "", j.errorf("unterminated string")
}

// escapes holds pairs of bytes: an escape character and the byte that it denotes.
const escapes = "\"\"\\\\//b\bf\fn\nr\rt\t"

// escape reads an escape sequence.
func (j *jsonReader) escape() (rune, error) {
	if j.at+1 >= len(j.src) {
		return 0, j.errorf("unterminated string")
	}
	c := j.src[j.at+1]
	if c == 'u' {
		return j.unicode()
	}
	for i := 0; i < len(escapes); i += 2 {
		if escapes[i] == c {
			j.at += 2
			return rune(escapes[i+1]), nil
		}
	}
	return 0, j.errorf("unknown escape sequence")
}

// unicode reads one \uXXXX escape or a surrogate pair. An unpaired surrogate is an error, because
// UTF-8 cannot represent it.
func (j *jsonReader) unicode() (rune, error) {
	high, err := j.hex()
	if err != nil || !utf16.IsSurrogate(high) {
		return high, err
	}
	low, err := j.hex()
	if err != nil {
		return 0, err
	}
	r := utf16.DecodeRune(high, low)
	if r == utf8.RuneError {
		return 0, j.errorf("unpaired UTF-16 surrogate")
	}
	return r, nil
}

// hex reads one \uXXXX escape. ParseUint with base 16 rejects signs and underscores.
func (j *jsonReader) hex() (rune, error) {
	if len(j.src)-j.at < 6 || j.src[j.at] != '\\' || j.src[j.at+1] != 'u' {
		return 0, j.errorf("expected \\u and four hexadecimal digits")
	}
	n, err := strconv.ParseUint(string(j.src[j.at+2:j.at+6]), 16, 16)
	if err != nil {
		return 0, j.errorf("expected four hexadecimal digits")
	}
	j.at += 6
	return rune(n), nil
}

var errLinkForm = fmt.Errorf("key %q is reserved, and only a tree.Path or a tree.Value makes a link: %w", mapKey, ErrInvalid)

// parseSpecial converts an object with the key "_" to a Bytes or Link value. Unknown forms are
// errors, so that new forms can be added without changing the meaning of stored data.
func (r rules) parseSpecial(members []member) (Value, error) {
	object := objectOf(members)
	form, _ := object.Get(mapKey)
	bytes, _ := object.Get(bytesContent)
	link, _ := object.Get(linkContent)
	switch {
	case len(members) == 2 && form.Str() == bytesForm && bytes.Kind() == String:
		return parseBytes(bytes.Str())
	case len(members) == 2 && form.Str() == linkForm && link.Kind() == String:
		if r.noLinks {
			return Value{}, errLinkForm
		}
		return parseLink(link.Str())
	}
	return Value{}, fmt.Errorf("key %q is reserved: %w", mapKey, ErrInvalid)
}

// parseBytes decodes the base64 content of a Bytes value.
func parseBytes(text string) (Value, error) {
	b, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil {
		return Value{}, fmt.Errorf("base64 content of $bytes: %w: %w", ErrInvalid, err)
	}
	return BytesValue(b), checkLeafSize(len(b))
}
