package term

import (
	"bytes"
	"fmt"
	"io"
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
