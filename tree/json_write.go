package tree

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MarshalJSON returns v as compact JSON that [ParseJSON] reads back as an equal
// value. Object keys are sorted, a whole-number Float ends in ".0" unless it has an
// exponent, and Bytes and Link values use their special forms. The error wraps
// [ErrInvalid] if v contains NaN or an infinity.
func (v Value) MarshalJSON() ([]byte, error) {
	var w jsonWriter
	w.value(v)
	return w.buf, w.err
}

// UnmarshalJSON sets v to the value that [ParseJSON] reads from data, but fails with [ErrInvalid] for a link:
// data may be a request's body, and a stored link lets queries read any item. Call ParseJSON for JSON that
// you trust. On error, UnmarshalJSON sets v to null.
func (v *Value) UnmarshalJSON(data []byte) (err error) {
	*v, err = rules{noLinks: true}.parseJSON(data, 0)
	if errors.Is(err, errLinkForm) {
		return fmt.Errorf("the JSON of a tree.Value has a link, which only tree.ParseJSON reads: %w", ErrInvalid)
	}
	return err
}

// String returns v as JSON text for display. Unlike [Value.MarshalJSON], it never
// fails.
func (v Value) String() string {
	var w jsonWriter
	w.value(v)
	return string(w.buf)
}

// jsonWriter appends JSON to buf. It continues after an encoding error, so that Value.String can
// format any value.
type jsonWriter struct {
	buf   []byte
	err   error // for the first number that JSON cannot represent
	plain bool  // write Bytes as base64 strings, as encoding/json does, and links as path strings

	// to, if set, receives buf whenever it has grown to flushBytes.
	to      io.Writer
	written int64
	failed  error // the first write error; stops the output
}

func (w *jsonWriter) value(v Value) {
	switch v.Kind() {
	case Null:
		w.buf = append(w.buf, "null"...)
	case Bool:
		w.buf = strconv.AppendBool(w.buf, v.Bool())
	case Int:
		w.buf = strconv.AppendInt(w.buf, v.Int(), 10)
	case Float:
		w.float(v.Float())
	case String:
		w.quoted(v.Str())
	case Bytes:
		w.bytes(v.rawBytes())
	case Link:
		w.link(v.target())
	case Array:
		w.array(v.elements())
	case Object:
		w.object(v.members())
	}
}

// float appends f in a form that parses back as a Float. Like encoding/json, it uses an exponent
// for very large and very small magnitudes.
func (w *jsonWriter) float(f float64) {
	if err := checkFloat(f); err != nil && w.err == nil {
		w.err = err
	}
	format := byte('f')
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		format = 'e'
	}
	// A number without a fraction or exponent would parse as an Int. "IN" matches Inf and NaN.
	start := len(w.buf)
	w.buf = strconv.AppendFloat(w.buf, f, format, -1, 64)
	if !strings.ContainsAny(string(w.buf[start:]), ".eIN") {
		w.buf = append(w.buf, ".0"...)
	}
}

// pieceBytes is how much of a long leaf is encoded between two flushes. It is a multiple of 3, so
// that base64 needs no padding.
const pieceBytes = 1536

// quoted appends s as appendQuoted does.
func (w *jsonWriter) quoted(s string) {
	w.buf = append(w.buf, '"')
	for len(s) > pieceBytes && w.spill() {
		// A piece must not end within a character.
		n := pieceBytes
		for end := min(len(s), n+utf8.UTFMax-1); n < end && !utf8.RuneStart(s[n]); {
			n++
		}
		w.buf, s = appendEscaped(w.buf, s[:n]), s[n:]
	}
	if w.failed == nil {
		w.buf = append(appendEscaped(w.buf, s), '"')
	}
}

// bytes appends the special form of bytes.
func (w *jsonWriter) bytes(content string) {
	if !w.plain {
		w.buf = append(w.buf, `{"_":"`+bytesForm+`","`+bytesContent+`":`...)
	}
	w.buf = append(w.buf, '"')
	for len(content) > 0 && w.spill() {
		n := min(len(content), pieceBytes)
		w.buf, content = base64.StdEncoding.AppendEncode(w.buf, []byte(content[:n])), content[n:]
	}
	w.buf = append(w.buf, '"')
	if !w.plain {
		w.buf = append(w.buf, '}')
	}
}

// link appends the special form of a link.
func (w *jsonWriter) link(p Path) {
	if w.plain {
		w.quoted(p.String())
		return
	}
	w.buf = append(w.buf, `{"_":"`+linkForm+`","`+linkContent+`":`...)
	w.quoted(p.String())
	w.buf = append(w.buf, '}')
}

func (w *jsonWriter) array(elements []Value) {
	w.buf = append(w.buf, '[')
	for i, element := range elements {
		if i > 0 {
			w.buf = append(w.buf, ',')
		}
		if w.value(element); !w.spill() {
			return
		}
	}
	w.buf = append(w.buf, ']')
}

func (w *jsonWriter) object(members []member) {
	w.buf = append(w.buf, '{')
	for i, m := range members {
		if i > 0 {
			w.buf = append(w.buf, ',')
		}
		w.buf = append(appendQuoted(w.buf, m.key), ':')
		if w.value(m.value); !w.spill() {
			return
		}
	}
	w.buf = append(w.buf, '}')
}

// appendQuoted appends s as a canonical JSON string, escaping only quotes, backslashes and ASCII
// control characters. Invalid UTF-8 becomes U+FFFD.
func appendQuoted(dst []byte, s string) []byte {
	return append(appendEscaped(append(dst, '"'), s), '"')
}

// appendEscaped is appendQuoted without the quotes.
func appendEscaped(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r < ' ' || r == 0x7f:
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return dst
}
