package term

import (
	"regexp"
	"strings"
)

// pathKey matches one key in the text of a path, quoted or bare.
var pathKey = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[^."]+`)

// Path formats the text of a path so that it is safe to print and every command accepts it. The
// root is a dot, and a first key that would be taken for a flag is quoted.
func Path(text string) string {
	if text == "" {
		return "."
	}
	text = QuoteEscapedKeys(EscapeUnprintable(text))
	if first, _, _ := strings.Cut(text, "."); strings.HasPrefix(first, "-") {
		return `"` + first + `"` + text[len(first):]
	}
	return text
}

// QuoteEscapedKeys quotes the bare keys of a path in which EscapeUnprintable has replaced a
// character. An escape is valid only in a quoted key.
func QuoteEscapedKeys(text string) string {
	return pathKey.ReplaceAllStringFunc(text, func(key string) string {
		if key[0] != '"' && strings.Contains(key, `\u`) {
			return `"` + key + `"`
		}
		return key
	})
}
