package tree

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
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
	v, end, err := r.parseJSONAt(data, 0, depth)
	if err != nil {
		return Value{}, err
	}
	end = skipAny(data, end, jsonSpace)
	if end < len(data) {
		return Value{}, invalidJSON(end, "unexpected data after the value")
	}
	return v, nil
}

// parseJSONAt parses the value that begins at offset start of data, and returns the offset after that
// value. Its error is a *JSONError with an offset in data.
func (r rules) parseJSONAt(data []byte, start, depth int) (v Value, end int, err error) {
	j := jsonReaders.Get().(*jsonReader)
	j.rules, j.src, j.start, j.input = r, data, start, *bytes.NewBuffer(data[start:])
	j.decoder.Reset(&j.input, jsontext.AllowDuplicateNames(true)) // object finds duplicates more cheaply
	v, err = j.value(depth)
	end = j.offset()
	j.src, j.input = nil, bytes.Buffer{} // the pool must not keep data alive
	j.decoder.Reset(&j.input)
	jsonReaders.Put(j)
	return v, end, err
}

// jsonReader builds a Value from the tokens of a decoder, which checks the grammar of RFC 8259, UTF-8 and
// surrogate pairs. Replicas read the queries in the log with it, so what it accepts must never change.
type jsonReader struct {
	rules rules // how to treat reserved keys
	// The decoder reads src[start:] through input, without a copy.
	src     []byte
	start   int
	input   bytes.Buffer
	decoder jsontext.Decoder
}

// jsonReaders saves the allocation of a decoder, which would dominate the cost of a short text.
var jsonReaders = sync.Pool{New: func() any { return new(jsonReader) }}

// offset returns the offset in src after the last token that was read.
func (j *jsonReader) offset() int { return j.start + int(j.decoder.InputOffset()) }

// errorAt returns err as a *JSONError with the given offset, or nil if err is nil.
func errorAt(offset int, err error) error {
	if err == nil {
		return nil
	}
	return &JSONError{Offset: offset, Err: err}
}

// invalidJSON returns an ErrInvalid error at the given offset.
func invalidJSON(offset int, reason string) error {
	return errorAt(offset, fmt.Errorf("%s: %w", reason, ErrInvalid))
}

const (
	jsonSpace   = " \t\r\n"
	numberBytes = "0123456789.-+eE"
)

// skipAny returns the offset of the first byte of text, from offset at on, that is not in set.
func skipAny(text []byte, at int, set string) int {
	for at < len(text) && strings.IndexByte(set, text[at]) >= 0 {
		at++
	}
	return at
}

// next reads a token, and returns its kind and its text in src.
func (j *jsonReader) next() (jsontext.Kind, []byte, error) {
	start := j.offset()
	token, err := j.decoder.ReadToken()
	if err != nil {
		return jsontext.KindInvalid, nil, j.syntaxError(err)
	}
	text := j.src[start:j.offset()]
	for text[0] <= ' ' || text[0] == ',' || text[0] == ':' {
		text = text[1:]
	}
	return token.Kind(), text, nil
}

// unquote returns the content of a string that the decoder has validated. Token.String would validate it again.
func unquote(quoted []byte) string {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	content, _ := jsontext.AppendUnquote(nil, quoted)
	return string(content)
}

// value reads a value that is depth levels below the outermost one.
func (j *jsonReader) value(depth int) (Value, error) {
	kind, text, err := j.next()
	if err != nil {
		return Value{}, err
	}
	end := j.offset()
	start := end - len(text)
	if depth > MaxDepth {
		return Value{}, errorAt(start, errTooDeep)
	}
	switch {
	case kind == '{':
		return j.object(depth)
	case kind == '[':
		return j.array(depth)
	case kind == '"':
		s := unquote(text)
		return StringValue(s), errorAt(end, checkLeafSize(len(s)))
	case kind == '0':
		// The decoder sees three numbers in 007. The error is to quote the whole text.
		v, err := j.rules.number(string(j.src[start:skipAny(j.src, end, numberBytes)]))
		return v, errorAt(start, err)
	case end < len(j.src) && j.src[end] >= 'a' && j.src[end] <= 'z':
		// The decoder ends a literal in the middle of a word, so the text of a query could have "trueand" for "true and".
		return Value{}, invalidJSON(start, "expected a value")
	case kind == 'n':
		return Value{}, nil
	}
	return BoolValue(kind == 't'), nil
}

// array reads an array after its opening bracket.
func (j *jsonReader) array(depth int) (Value, error) {
	var elements []Value
	for j.decoder.PeekKind() != ']' {
		v, err := j.value(depth + 1)
		if err != nil {
			return Value{}, err
		}
		if len(elements) == cap(elements) {
			// append's smaller steps would leave five times the size of a long array in holes of the heap.
			elements = slices.Grow(elements, len(elements))
		}
		elements = append(elements, v)
	}
	_, _, err := j.next()
	return arrayOf(elements), err
}

// object reads an object after its opening brace. Sorting the members makes duplicate keys adjacent.
func (j *jsonReader) object(depth int) (Value, error) {
	var members []member
	// The strings of a special form are not stored, so they count towards neither size nor depth.
	// unchecked is the length of the longest string that may belong to one, or -1.
	unchecked := -1
	for {
		kind, text, err := j.next()
		if err != nil {
			return Value{}, err
		}
		if kind == '}' {
			break
		}
		m := member{key: unquote(text)}
		if (m.key == mapKey || m.key == bytesContent || m.key == linkContent) && j.decoder.PeekKind() == '"' {
			_, text, err = j.next()
			if err == nil {
				m.value = StringValue(unquote(text))
				unchecked = max(unchecked, len(m.value.Str()))
			}
		} else {
			m.value, err = j.value(depth + 1)
		}
		if err != nil {
			return Value{}, err
		}
		members = append(members, m)
	}
	sortMembers(members)
	v, err := j.rules.object(members)
	if err == nil && unchecked >= 0 && v.Kind() == Object {
		err = checkLeafSize(unchecked)
		if depth >= MaxDepth {
			err = errTooDeep
		}
	}
	return v, errorAt(j.offset(), err)
}

// syntaxError converts an error of the decoder. Outside strings, it says what must follow the last token, and
// points to the start of the text that is there instead. Package textfile recognizes common mistakes at that offset.
func (j *jsonReader) syntaxError(err error) error {
	container, length := j.decoder.StackIndex(j.decoder.StackDepth())
	separator, missing := "", ""
	switch {
	case container == '{' && length%2 == 1:
		separator, missing = ":", "expected a colon after the key"
	case container == '{' && length > 0:
		separator, missing = ",", "expected a comma or '}'"
	case container == '[' && length > 0:
		separator, missing = ",", "expected a comma or ']'"
	}
	at := skipAny(j.src, j.offset(), jsonSpace)
	if !bytes.HasPrefix(j.src[at:], []byte(separator)) {
		return invalidJSON(at, missing)
	}
	at = skipAny(j.src, at+len(separator), jsonSpace)
	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	inString := isSyntax && bytes.HasPrefix(j.src[at:], []byte(`"`))
	switch {
	case inString && errors.Is(err, io.ErrUnexpectedEOF):
		return invalidJSON(len(j.src), "unterminated string")
	case inString:
		return invalidJSON(j.start+int(syntax.ByteOffset), syntax.Err.Error())
	case container == '{' && length%2 == 0:
		return invalidJSON(at, "expected a key in double quotes")
	case skipAny(j.src, at, "-0123456789") > at:
		return errorAt(at, errMalformedNumber(string(j.src[at:skipAny(j.src, at, numberBytes)])))
	}
	return invalidJSON(at, "expected a value")
}

var errLinkForm = fmt.Errorf("key %q is reserved, and only a tree.Path or a tree.Value makes a link: %w", mapKey, ErrInvalid)

// parseSpecial converts an object with the key "_" to a Bytes or Link value. Unknown forms are
// errors, so that new forms can be added without changing the meaning of stored data.
func (r rules) parseSpecial(members []member) (Value, error) {
	object := objectOf(members)
	form, _ := object.Get(mapKey)
	encoded, _ := object.Get(bytesContent)
	link, _ := object.Get(linkContent)
	switch {
	case len(members) == 2 && form.Str() == bytesForm && encoded.Kind() == String:
		return parseBytes(encoded.Str())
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
