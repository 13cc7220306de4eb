// Package term writes to a terminal: views redrawn in place, tables, progress lines,
// and the escaping that keeps stored text from controlling the terminal.
package term

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"text/tabwriter"
	"unicode"
	"unicode/utf16"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/mattn/go-runewidth"
)

// Indented formats JSON for display. It does not decode the value, so key order and the precision
// of numbers are preserved.
func Indented(value json.RawMessage) string {
	var b bytes.Buffer
	if json.Indent(&b, value, "", "  ") != nil {
		return EscapeUnprintable(string(value))
	}
	return EscapeUnprintable(b.String())
}

// EscapeUnprintable replaces unprintable characters other than newlines with JSON escapes, so that untrusted
// text cannot control the terminal.
func EscapeUnprintable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) || r == '\n' {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

// FitToWidth escapes unprintable characters and truncates text to one row of the given
// number of terminal cells.
func FitToWidth(text string, width int) string {
	return cells.Truncate(strings.ReplaceAll(EscapeUnprintable(text), "\n", `\u000a`), width, "…")
}

// cells measures text independently of the locale.
var cells = &runewidth.Condition{StrictEmojiNeutral: true}

// Wrapped word-wraps text to the default terminal width, and prefixes continuation lines with
// indent.
func Wrapped(text, indent string) string {
	var b strings.Builder
	column := len(indent)
	for i, word := range strings.Split(text, " ") {
		width := cells.StringWidth(word)
		switch {
		case i == 0:
		case column+1+width > DefaultWidth:
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += width
	}
	return b.String()
}

// ByteSize formats a size for display, as in "203 B", "1.4 MiB" and "18 MiB".
func ByteSize(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }

// Count formats a number with a noun, as in "1 item" and "2 items". The number has no separators,
// because it often appears in a list with commas.
func Count[N int | int64 | uint64](n N, noun string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(int(n), noun, ""))
}

// OneLine returns the message of err on one line, for log collectors and grep.
func OneLine(err error) string {
	return strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}

// Table aligns a heading and rows whose columns are separated by tabs. The result has no
// final newline.
func Table(heading string, rows []string) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, heading)
	for _, row := range rows {
		fmt.Fprintln(columns, row)
	}
	columns.Flush() // writes to a strings.Builder cannot fail
	return strings.TrimSuffix(text.String(), "\n")
}

// ShortDigest abbreviates a digest to 7 characters, enough to tell two apart.
func ShortDigest(digest string) string { return digest[:min(len(digest), 7)] }

// In UTF-8, the C1 control characters U+0080 to U+009F are c1Lead followed by the code point.
const c1Lead, c1First, c1Last = 0xc2, 0x80, 0x9f

// EscapingWriter writes C1 control characters as \u0080 to \u009f. Terminals obey them
// (U+009B starts an escape sequence), and JSON encoders leave them unescaped. Inside a
// JSON string the escape means the same character, so JSON output keeps its value.
//
// The program's stdout and stderr are both EscapingWriters.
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
