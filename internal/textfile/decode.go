// Package textfile reads text as editors and shells save it, and reports positions
// in it as editors show them. Every reader of user input goes through [Decode].
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// headBytes is how much of a text is searched for a NUL. In UTF-16 without a mark, each ASCII character
// has one. The parsers reject a later NUL, so a large request body needs no second pass.
const headBytes = 256

// ErrNUL is the cause of an [*Error] for text with a NUL character, which no supported format allows.
var ErrNUL = errors.New("the text has a NUL byte, as in UTF-16 without a byte order mark, UTF-32 or binary data: save it as UTF-8")

// Decode returns data as UTF-8 without a byte order mark. It accepts UTF-8, and UTF-16
// that begins with a byte order mark.
//
// Any other encoding, or a damaged character, is an [*Error], because a guess could change the text
// silently. For UTF-8 the result shares memory with data; otherwise it is at most
// 1.5 times as long.
func Decode(data []byte) ([]byte, error) {
	text := bytes.TrimPrefix(data, []byte(byteOrderMark))
	var invalid error
	if !utf8.Valid(text) { // a transformer would copy every request body
		// BOMOverride skips its fallback after a UTF-8 mark, so the validator comes after it.
		decoded, _, err := transform.Bytes(transform.Chain(unicode.BOMOverride(transform.Nop), encoding.UTF8Validator), data)
		if err == nil {
			text, invalid = decoded, checkUTF16(data, decoded)
		} else {
			at := len(decoded)
			invalid = ErrorAt(text, at, fmt.Errorf("byte 0x%02X is not UTF-8: if the text is in a legacy code page such as Windows-1252 (ANSI), save it as UTF-8", text[at]))
		}
	}
	nul := bytes.IndexByte(text[:min(len(text), headBytes)], 0)
	if nul >= 0 {
		return nil, ErrorAt(text, nul, ErrNUL)
	}
	if invalid != nil {
		return nil, invalid
	}
	return text, nil
}

// checkUTF16 fails if text has a U+FFFD that its source data lacks. The decoder puts one in place of a damaged character.
func checkUTF16(data, text []byte) error {
	units := data[2:] // after the mark
	for at, r := range string(text) {
		if r == utf8.RuneError && !bytes.HasPrefix(units, []byte("\xfd\xff")) && !bytes.HasPrefix(units, []byte("\xff\xfd")) {
			return ErrorAt(text, at, errors.New("invalid UTF-16 (an unpaired surrogate or an odd number of bytes): save the text as UTF-8"))
		}
		units = units[2*utf16.RuneLen(r):]
	}
	return nil
}

// IsUTF16 reports whether start begins with one of the 2-byte marks with which [Decode] reads UTF-16.
func IsUTF16(start []byte) bool {
	return bytes.HasPrefix(start, []byte("\xff\xfe")) || bytes.HasPrefix(start, []byte("\xfe\xff"))
}
