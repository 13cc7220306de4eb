package tree

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// textReader parses the text form of a query. The first error is sticky and moves the offset to the
// end of the text, so that parsing stops.
type textReader struct {
	text    string
	src     []byte // text as bytes, for parseJSONAt
	at      int    // read offset in text
	nesting int
	err     error
}

// textStops are the characters, other than white space, that end a token outside quotes.
const textStops = "[]{}(),=<>!"

// maxTextNesting bounds the parser's recursion. One level of JSON needs at most two levels of text.
const maxTextNesting = 2 * MaxDepth

// fail records err at the given byte offset, unless err is nil or an error is already recorded.
func (r *textReader) fail(at int, err error) {
	if r.err == nil && err != nil {
		r.err = fmt.Errorf("query column %d: %w", utf8.RuneCountInString(r.text[:at])+1, err)
		r.at = len(r.text)
	}
}

// want records an error that names the expected input and the actual next token.
func (r *textReader) want(what string) {
	found := "the end"
	if token := r.token(); token != "" {
		found = fmt.Sprintf("%.40q", token)
	} else if r.at < len(r.text) {
		found = fmt.Sprintf("%q", r.text[r.at:r.at+1])
	}
	r.fail(r.at, fmt.Errorf("expected %s, not %s: %w", what, found, ErrInvalid))
}

// enter increments the nesting depth, and leave decrements it.
func (r *textReader) enter() {
	if r.nesting++; r.nesting > maxTextNesting {
		r.fail(r.at, errTooDeep)
	}
}

func (r *textReader) leave() { r.nesting-- }

// peek skips white space and returns the next byte without consuming it, or 0 at the end.
func (r *textReader) peek() byte {
	for ; r.at < len(r.text); r.at++ {
		if c := r.text[r.at]; strings.IndexByte(" \t\r\n", c) < 0 {
			return c
		}
	}
	return 0
}

// token returns the next path, pattern or keyword without consuming it.
func (r *textReader) token() string {
	r.peek()
	quoted := false
	for i := r.at; i < len(r.text); i++ {
		switch c := r.text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case !quoted && (c <= ' ' || strings.IndexByte(textStops, c) >= 0):
			return r.text[r.at:i]
		}
	}
	return r.text[r.at:]
}

// take consumes a token and returns it with its offset.
func (r *textReader) take() (token string, at int) {
	token = r.token()
	at = r.at
	r.at += len(token)
	return token, at
}

// accept consumes c if it is the next character.
func (r *textReader) accept(c byte) bool {
	if r.peek() != c || r.at == len(r.text) {
		return false
	}
	r.at++
	return true
}

// acceptWord consumes word if it is the next token.
func (r *textReader) acceptWord(word string) bool {
	if r.token() != word {
		return false
	}
	r.at += len(word)
	return true
}

// value reads a JSON value.
func (r *textReader) value() Value {
	r.peek()
	v, end, err := strictRules.parseJSONAt(r.src, r.at, 0)
	r.at = end
	located, failed := errors.AsType[*JSONError](err)
	if failed { // fail adds the position, as a column
		r.fail(located.Offset, fmt.Errorf("expected a JSON value (strings need double quotes): %w", located.Err))
	}
	return v
}
