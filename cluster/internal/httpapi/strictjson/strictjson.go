// Package strictjson reads JSON token by token. Decoding into a struct would match
// names case-insensitively, keep the last of two duplicate fields, and ignore
// trailing data; none of that is acceptable for a request or a policy.
package strictjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

// Reader reads one JSON document. After an error it must not be used again.
type Reader struct {
	text    []byte
	decoder *jsontext.Decoder
	wrap    func(offset int64, err error) error
}

// NewReader returns a reader of text. The reader passes each error that it finds
// through wrap, with the input offset, which for a syntax error is that of the rejected
// byte. Truncated input is io.ErrUnexpectedEOF. Errors from callbacks are returned unchanged.
func NewReader(text []byte, wrap func(offset int64, err error) error) Reader {
	// The decoder reads a bytes.Buffer without a copy. Whoever parses the text of Raw checks its names and strings.
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return Reader{text, decoder, wrap}
}

// Offset returns the number of bytes consumed.
func (r Reader) Offset() int64 { return r.decoder.InputOffset() }

// Token reads the next token, which is valid until the next read.
func (r Reader) Token() (jsontext.Token, error) {
	token, err := r.decoder.ReadToken()
	return token, r.fail(err)
}

// Raw reads the next value and returns its text, which is valid JSON and a part of the input. It does
// not check that value for duplicate names.
func (r Reader) Raw() ([]byte, error) {
	value, err := r.decoder.ReadValue()
	end := int(r.Offset())
	return r.text[end-len(value) : end : end], r.fail(err)
}

// Object reads an object and rejects duplicate names. Each call of member must
// consume the value of the given name.
func (r Reader) Object(member func(name string) error) error {
	seen := make(map[string]bool)
	return r.list('{', '}', "an object", func() error {
		token, err := r.Token()
		if err != nil {
			return err
		}
		name := token.String() // the decoder accepts only a string here
		if seen[name] {
			return r.fail(fmt.Errorf("%q appears twice", name))
		}
		seen[name] = true
		return member(name)
	})
}

// Array reads an array. Each call of element must consume one element.
func (r Reader) Array(element func() error) error { return r.list('[', ']', "an array", element) }

func (r Reader) list(opening, closing jsontext.Kind, what string, next func() error) error {
	token, err := r.Token()
	if err == nil && token.Kind() != opening {
		return r.fail(fmt.Errorf("expected %s, got %.40s", what, token.String()))
	}
	for err == nil && r.decoder.PeekKind() != closing {
		err = next()
	}
	if err == nil {
		_, err = r.Token()
	}
	return err
}

// End returns an error if any input remains. what names the document in that error.
func (r Reader) End(what string) error {
	if rest := bytes.TrimLeft(r.text[r.Offset():], " \t\r\n"); len(rest) > 0 {
		return r.wrap(int64(len(r.text)-len(rest)), errors.New("unexpected data after the "+what))
	}
	return nil
}

func (r Reader) fail(err error) error {
	if err == nil {
		return nil
	}
	if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
		return r.wrap(int64(len(r.text)), io.ErrUnexpectedEOF)
	}
	// Report a syntax error as json.Unmarshal does, for whose offsets package textfile names common mistakes.
	_, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	if isSyntax {
		exact, found := errors.AsType[*json.SyntaxError](json.Unmarshal(r.text, new(json.RawMessage)))
		if found {
			return r.wrap(exact.Offset-1, exact)
		}
	}
	return r.wrap(r.Offset(), err)
}
