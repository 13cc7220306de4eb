package term

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
)

// In UTF-8, the C1 control characters U+0080 to U+009F are c1Lead followed by the code point.
const c1Lead, c1First, c1Last = 0xc2, 0x80, 0x9f

// EscapingWriter writes C1 control characters as \u0080 to \u009f. Terminals obey them
// (U+009B starts an escape sequence), and JSON encoders leave them unescaped. Inside a
// JSON string the escape means the same character, so JSON output keeps its value.
//
// The program's stdout and stderr are both escapingWriters.
type EscapingWriter struct {
	Out io.Writer

	mu sync.Mutex
	// heldLead is set if the last write ended with c1Lead, which is not yet written.
	heldLead bool
}

func (w *EscapingWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.heldLead && bytes.IndexByte(p, c1Lead) < 0 {
		return w.Out.Write(p)
	}
	escaped := make([]byte, 0, len(p)+8)
	for _, b := range p {
		switch {
		case w.heldLead && c1First <= b && b <= c1Last:
			escaped, w.heldLead = fmt.Appendf(escaped, `\u%04x`, b), false
			continue
		case w.heldLead:
			escaped = append(escaped, c1Lead)
		}
		if w.heldLead = b == c1Lead; !w.heldLead {
			escaped = append(escaped, b)
		}
	}
	if _, err := w.Out.Write(escaped); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Unescaped returns the writer below an EscapingWriter: for binary data, for a child
// process, and to find out whether the output is a terminal.
func Unescaped(w io.Writer) io.Writer {
	if escaping, ok := w.(*EscapingWriter); ok {
		return escaping.Out
	}
	return w
}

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
