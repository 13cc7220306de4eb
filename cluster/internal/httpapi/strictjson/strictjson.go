// Package strictjson reads JSON token by token. Decoding into a struct would match
// names case-insensitively, keep the last of two duplicate fields, and ignore
// trailing data; none of that is acceptable for a request or a policy.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Reader reads one JSON document. After an error it must not be used again.
type Reader struct {
	text    []byte
	decoder *json.Decoder
	wrap    func(offset int64, err error) error
}

// NewReader returns a reader of text. The reader passes each error that it finds
// through wrap, with the input offset, which for a syntax error is that of the rejected
// byte. Truncated input is io.ErrUnexpectedEOF. Errors from callbacks are returned unchanged.
func NewReader(text []byte, wrap func(offset int64, err error) error) Reader {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return Reader{text, decoder, wrap}
}

// Offset returns the number of bytes consumed.
func (r Reader) Offset() int64 { return r.decoder.InputOffset() }

// Token reads the next token.
func (r Reader) Token() (json.Token, error) {
	token, err := r.decoder.Token()
	return token, r.fail(err)
}

// Decode reads the next value into v, with numbers as json.Number. It does not check
// that value for duplicate names.
func (r Reader) Decode(v any) error { return r.fail(r.decoder.Decode(v)) }

// Object reads an object and rejects duplicate names. Each call of member must
// consume the value of the given name.
func (r Reader) Object(member func(name string) error) error {
	seen := make(map[string]bool)
	return r.list('{', "an object", func() error {
		token, err := r.Token()
		if err != nil {
			return err
		}
		name, _ := token.(string) // the decoder accepts nothing else here
		if seen[name] {
			return r.fail(fmt.Errorf("%q appears twice", name))
		}
		seen[name] = true
		return member(name)
	})
}

// Array reads an array. Each call of element must consume one element.
func (r Reader) Array(element func() error) error { return r.list('[', "an array", element) }

func (r Reader) list(open json.Delim, what string, next func() error) error {
	token, err := r.Token()
	if err == nil && token != open {
		return r.fail(fmt.Errorf("expected %s, got %.40s", what, fmt.Sprint(token)))
	}
	for err == nil && r.decoder.More() {
		err = next()
	}
	if err == nil {
		_, err = r.Token() // the decoder checks that the brackets match
	}
	return err
}

// End returns an error if any input remains. what names the document in that error.
func (r Reader) End(what string) error {
	if rest := bytes.TrimLeft(r.text[r.Offset():], space); len(rest) > 0 {
		return r.wrap(int64(len(r.text)-len(rest)), errors.New("unexpected data after the "+what))
	}
	return nil
}

func (r Reader) fail(err error) error {
	if err == nil {
		return nil
	}
	// A truncation that Decoder.More finds is a SyntaxError, which only
	// its text distinguishes from others.
	if err == io.EOF || err.Error() == "unexpected end of JSON input" {
		err = io.ErrUnexpectedEOF
	}
	if err == io.ErrUnexpectedEOF {
		return r.wrap(int64(len(r.text)), err)
	}
	// The decoder's own offsets omit the bytes that Token has read, so scan the text again.
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		if exact, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(r.text, new(json.RawMessage))); ok {
			return r.wrap(exact.Offset-1, exact)
		}
	}
	return r.wrap(r.Offset(), err)
}
