// Package textfile reads text as editors and shells save it, and reports positions
// in it as editors show them. Every reader of user input goes through [Decode].
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// Decode returns data as UTF-8 without a byte order mark. It accepts UTF-8, and UTF-16
// of either byte order. UTF-16 without a mark must begin with an ASCII character.
//
// Any other encoding is an [*Error], because guessing a code page could change the
// text silently. For UTF-8 the result shares memory with data; otherwise it is at most
// 1.5 times as long.
func Decode(data []byte) ([]byte, error) {
	for _, start := range []string{"\xff\xfe\x00\x00", "\x00\x00\xfe\xff"} {
		if bytes.HasPrefix(data, []byte(start)) {
			return nil, ErrorAt(nil, 0, errors.New("the text is UTF-32: save it as UTF-8"))
		}
	}
	if order := utf16Order(data); order != nil {
		return decodeUTF16(data, order)
	}
	text := bytes.TrimPrefix(data, []byte(byteOrderMark))
	if utf8.Valid(text) {
		return text, nil
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return nil, ErrorAt(text, at, fmt.Errorf("byte 0x%02X is not UTF-8: if the text is in a legacy code page such as Windows-1252 (ANSI), save it as UTF-8", text[at]))
		}
		at += size
	}
}

// IsUTF16 reports whether Decode reads text that begins with start as UTF-16. The
// first 2 bytes decide.
func IsUTF16(start []byte) bool { return utf16Order(start) != nil }

// utf16Order returns the byte order of UTF-16 text, or nil for other text. No
// supported format allows NUL, so a zero byte is half of an ASCII character.
func utf16Order(data []byte) binary.ByteOrder {
	switch {
	case len(data) < 2:
		return nil
	case data[0] == 0xff && data[1] == 0xfe, data[1] == 0:
		return binary.LittleEndian
	case data[0] == 0xfe && data[1] == 0xff, data[0] == 0:
		return binary.BigEndian
	}
	return nil
}

func decodeUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if order.Uint16(data) == 0xfeff {
		data = data[2:]
	}
	text := make([]byte, 0, len(data)/2)
	fail := func(reason string) ([]byte, error) {
		return nil, ErrorAt(text, len(text), fmt.Errorf("invalid UTF-16 (%s): save the text as UTF-8", reason))
	}
	for ; len(data) >= 2; data = data[2:] {
		r := rune(order.Uint16(data))
		if r == 0 {
			return fail("a NUL character, as in UTF-32 or binary data")
		}
		if utf16.IsSurrogate(r) {
			var low rune
			if len(data) >= 4 {
				data = data[2:]
				low = rune(order.Uint16(data))
			}
			if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
				return fail("an unpaired surrogate")
			}
		}
		text = utf8.AppendRune(text, r)
	}
	if len(data) > 0 {
		return fail("an odd number of bytes")
	}
	return text, nil
}
