package tree

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"
)

// String returns the canonical text of p, which [ParsePath] reads back. Keys are
// joined by dots, and quoted as JSON strings where they would be ambiguous. The
// root is the empty string; the path made of one empty key is `""`.
func (p Path) String() string { return p.text(isBare) }

// text formats p, quoting the keys for which bare returns false.
func (p Path) text(bare func(key string) bool) string {
	var b []byte
	for i, key := range p {
		if i > 0 {
			b = append(b, '.')
		}
		b = appendKey(b, key, bare)
	}
	return string(b)
}

// appendKey appends key, quoted unless bare returns true for it.
func appendKey(dst []byte, key string, bare func(key string) bool) []byte {
	if bare(key) {
		return append(dst, key...)
	}
	return appendQuoted(dst, key)
}

// ParsePath parses the text form of a path: keys separated by dots, each either
// bare or quoted as a JSON string, as in hosts."db.example.com".port. The empty
// string is the root. Any key may be quoted. A key must be quoted if it is empty or
// contains a space, an ASCII control character or one of these characters:
//
//	. " \ * ? [ ] { } ( ) ,
//
// The error wraps [ErrTooLarge] if a key is too long or there are too many keys,
// and [ErrInvalid] otherwise.
func ParsePath(text string) (Path, error) {
	switch text {
	case "":
		return nil, nil
	case ".": // a likely mistake, because queries write the root this way
		return nil, fmt.Errorf("path %q: use the empty string for the root: %w", text, ErrInvalid)
	}
	var p Path
	err := eachKey(text, func(at int, key string, quoted bool) error {
		if !quoted && !isBare(key) {
			return errBare(at, key)
		}
		p = append(p, key)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return p, p.Validate()
}

// eachKey calls take with each key of a path's text and its byte offset, for at most MaxDepth keys.
// The callback must validate unquoted keys.
func eachKey(text string, take func(at int, key string, quoted bool) error) error {
	if !utf8.ValidString(text) {
		return fmt.Errorf("path text is not UTF-8: %w", ErrInvalid)
	}
	for at, n := 0, 1; ; at, n = at+1, n+1 {
		if n > MaxDepth {
			return fmt.Errorf("path exceeds the limit of %d keys: %w", MaxDepth, ErrTooLarge)
		}
		key, end, err := parseKey(text, at)
		if err == nil {
			err = take(at, key, text[at:end] != key)
		}
		if err != nil || end == len(text) {
			return err
		}
		if text[end] != '.' {
			return fmt.Errorf("path byte %d: expected a dot after the quoted key: %w", end, ErrInvalid)
		}
		at = end
	}
}

// UnmarshalJSON sets p from a JSON string in the syntax of [ParsePath] or from an
// array of keys. A link can therefore be decoded into a struct field of type Path.
func (p *Path) UnmarshalJSON(data []byte) (err error) {
	if !bytes.HasPrefix(data, []byte{'"'}) {
		return json.Unmarshal(data, (*[]string)(p))
	}
	var text string
	if err = json.Unmarshal(data, &text); err == nil {
		*p, err = ParsePath(text)
	}
	return err
}

// parseKey reads the key at the given offset of text and returns its end offset. Quoted keys are
// JSON strings, so any JSON library can quote them.
func parseKey(text string, at int) (key string, end int, err error) {
	if at < len(text) && text[at] == '"' {
		quoted, end, err := strictRules.parseJSONAt([]byte(text), at, 0)
		if err != nil {
			return "", 0, fmt.Errorf("path: %w", err)
		}
		return quoted.Str(), end, nil
	}
	end = len(text)
	if dot := strings.IndexByte(text[at:], '.'); dot >= 0 {
		end = at + dot
	}
	return text[at:end], end, nil
}

// errBare returns the error for an unquoted key that needs quotes.
func errBare(at int, key string) error {
	return fmt.Errorf("path byte %d: key %.40q must be quoted: %w", at, key, ErrInvalid)
}

// isBare reports whether key can appear unquoted in a path. The rule considers only ASCII, so it
// does not depend on the Unicode version. The star and brackets are reserved for patterns.
func isBare(key string) bool {
	return key != "" && strings.IndexFunc(key, func(r rune) bool {
		return r <= ' ' || r == 0x7f || strings.ContainsRune(`."\*?[]{}(),`, r)
	}) < 0
}
