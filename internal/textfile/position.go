package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"example.com/gstate/tree"
)

// Error is an error at a position in text.
type Error struct {
	// Line and Column count from 1. Column counts characters, and is 0 if it is unknown.
	Line, Column int
	Err          error
}

func (e *Error) Error() string {
	if e.Column == 0 {
		return fmt.Sprintf("line %d: %v", e.Line, e.Err)
	}
	return fmt.Sprintf("line %d, column %d: %v", e.Line, e.Column, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// ErrorAt returns err with the position of text[offset]. A line ends with LF, CRLF or CR.
func ErrorAt(text []byte, offset int, err error) *Error {
	before := text[:min(max(offset, 0), len(text))]
	ends := bytes.Count(before, []byte("\n")) + bytes.Count(before, []byte("\r")) - bytes.Count(before, []byte("\r\n"))
	return &Error{Line: 1 + ends, Column: 1 + utf8.RuneCount(before[bytes.LastIndexAny(before, "\r\n")+1:]), Err: err}
}

// LocateJSONError replaces the byte offset in an error from parsing text with a line
// and a column. It handles the errors of tree.ParseJSON, whose sentinels it keeps, and
// the syntax errors of json.Unmarshal. It returns any other error unchanged.
func LocateJSONError(text []byte, err error) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return JSONErrorAt(text, int(syntax.Offset)-1, syntax) // Offset includes the rejected byte
	}
	if syntax, ok := errors.AsType[*tree.JSONError](err); ok {
		located := JSONErrorAt(text, syntax.Offset, reason{syntax.Err})
		if advice := integerAdvice(text[min(max(syntax.Offset, 0), len(text)):]); advice != "" && errors.Is(syntax.Err, strconv.ErrRange) {
			located.Err = fmt.Errorf("%w (%s)", located.Err, advice)
		}
		return located
	}
	return err
}

// reason omits the text of tree.ErrInvalid, which adds nothing to a parser's message.
type reason struct{ err error }

func (r reason) Error() string {
	return strings.TrimSuffix(r.err.Error(), ": "+tree.ErrInvalid.Error())
}

func (r reason) Unwrap() error { return r.err }

// mistakes lists what people write where JSON does not allow it.
var mistakes = []struct {
	starts []string
	advice string
}{
	{[]string{"//", "/*", "#"}, "JSON has no comments"},
	{[]string{"```"}, "remove the Markdown fence"},
	{[]string{"NaN", "Infinity", "-Infinity"}, "JSON has no NaN or Infinity"},
	{[]string{"True", "False", "None"}, "write true, false or null"},
	{[]string{"'", "“", "”", "„", "‘"}, "JSON needs straight double quotes"},
	{[]string{"\u00a0"}, "replace the no-break space with a space"},
	{[]string{byteOrderMark}, "remove the byte order mark"},
}

// JSONErrorAt is like [ErrorAt] for JSON text that was rejected at offset. It adds the
// cause if the text there is a common mistake.
func JSONErrorAt(text []byte, offset int, err error) *Error {
	offset = min(max(offset, 0), len(text))
	// encoding/json points at the last byte of a rejected character.
	for start := offset; offset < len(text) && start >= max(offset-utf8.UTFMax+1, 0); start-- {
		if utf8.RuneStart(text[start]) {
			if _, size := utf8.DecodeRune(text[start:]); start+size > offset {
				offset = start
			}
			break
		}
	}
	if advice := mistakeAt(text[:offset], text[offset:]); advice != "" {
		err = fmt.Errorf("%w (%s)", err, advice)
	}
	return ErrorAt(text, offset, err)
}

func mistakeAt(before, rest []byte) string {
	before = bytes.TrimSpace(before)
	switch {
	case len(before) == 0 && len(bytes.TrimSpace(rest)) == 0:
		return "the text is empty"
	case bytes.HasSuffix(before, []byte(",")) && len(rest) > 0 && (rest[0] == '}' || rest[0] == ']'):
		return "remove the trailing comma"
	case len(rest) > 0 && (rest[0] == '{' || rest[0] == '[') && json.Valid(before):
		return "these are several JSON values, as in NDJSON or JSON Lines: join them into one array, as 'jq -s' does"
	}
	for _, mistake := range mistakes {
		for _, start := range mistake.starts {
			if bytes.HasPrefix(rest, []byte(start)) {
				return mistake.advice
			}
		}
	}
	return ""
}

// longInteger matches the start of an integer that may not fit in an int64.
var longInteger = regexp.MustCompile(`^-?\d{19,21}`)

// integerAdvice says how to write the integer that rest begins with, which does not fit in an int64.
func integerAdvice(rest []byte) string {
	digits := longInteger.Find(rest)
	if digits == nil {
		return ""
	}
	if n, err := strconv.ParseUint(string(digits), 10, 64); err == nil {
		return fmt.Sprintf(`to keep every digit, write it as the string "%020d", which is how a Go uint64 is stored`, n)
	}
	return "write it as a string to keep every digit, or add .0 to round it to a float"
}
