package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"example.com/gstate/tree"
)

// LocateJSONError replaces the byte offset in an error from parsing text with a
// line and a column, both counted from 1. It handles the errors of
// tree.ParseJSON and the syntax errors of encoding/json, and returns any other
// error unchanged.
func LocateJSONError(text []byte, err error) error {
	offset, reason, ok := jsonErrorOffset(err)
	if !ok || offset < 0 || offset > len(text) {
		return err
	}
	before := text[:offset]
	line := 1 + bytes.Count(before, []byte("\n"))
	column := 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
	return fmt.Errorf("line %d, column %d: %s", line, column, reason)
}

// jsonErrorOffset returns the offset of the byte that a JSON parser rejected,
// and the parser's message without that offset.
func jsonErrorOffset(err error) (offset int, reason string, ok bool) {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return max(int(syntax.Offset)-1, 0), syntax.Error(), true // Offset includes the rejected byte
	}
	if syntax, ok := errors.AsType[*tree.JSONError](err); ok {
		// The text of tree.ErrInvalid adds nothing after the reason.
		return syntax.Offset, strings.TrimSuffix(syntax.Err.Error(), ": "+tree.ErrInvalid.Error()), true
	}
	return 0, "", false
}
