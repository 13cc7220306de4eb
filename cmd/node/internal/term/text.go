package term

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf16"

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

// ByteSize formats a size for display, as in "1.4 MiB".
func ByteSize(bytes int64) string {
	size, unit := float64(bytes), 0
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	for size >= 1024 && unit < len(units)-1 {
		size, unit = size/1024, unit+1
	}
	if unit == 0 {
		return Count(bytes, "byte")
	}
	return fmt.Sprintf("%.1f %s", size, units[unit])
}

// Count formats a number with a noun that has a regular plural, as in "1 item" and "2 items".
func Count[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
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
