package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// Terminal control sequences (ECMA-48 and DEC private modes).
const (
	hideCursor = "\x1b[?25l"
	showCursor = "\x1b[?25h"
	// With wrapping off, a row occupies one line even if it contains wide characters.
	wrapOff      = "\x1b[?7l"
	wrapOn       = "\x1b[?7h"
	clearScreen  = "\x1b[H\x1b[2J"
	clearLineEnd = "\x1b[K"
	clearBelow   = "\x1b[J"
	plainText    = "\x1b[m"
)

// colors maps row kinds to text attributes. Other kinds are plain.
var colors = map[rowKind]string{
	rowStatus: "\x1b[1m", rowGone: "\x1b[33m", rowNew: "\x1b[32m", rowRemoved: "\x1b[31m", rowMore: "\x1b[2m",
	rowBranch: "\x1b[1m",
}

// The default size, for a terminal that does not report one.
const (
	defaultWidth  = 80
	defaultHeight = 24
)

// screen draws a view in place on a terminal, below the existing output.
type screen struct {
	out io.Writer
	// size returns the terminal's current size.
	size func() (width, height int)
	// colored is false if NO_COLOR is set.
	colored bool
	// width and height are the terminal's size at the last draw, and drawn is the number of rows
	// written.
	width, height, drawn int
}

// screenOn returns a screen for out, or false if out is not a terminal that can draw in place.
func screenOn(out io.Writer) (*screen, bool) {
	file, ok := unescaped(out).(*os.File)
	if kind := os.Getenv("TERM"); !ok || kind == "" || kind == "dumb" || !term.IsTerminal(int(file.Fd())) {
		return nil, false
	}
	size := func() (int, int) {
		width, height, err := term.GetSize(int(file.Fd()))
		if err != nil || width <= 0 || height <= 0 {
			return defaultWidth, defaultHeight
		}
		return width, height
	}
	return &screen{out: file, size: size, colored: os.Getenv("NO_COLOR") == ""}, true
}

// begin prepares the terminal. The caller must call end even if begin fails.
func (s *screen) begin() error {
	_, err := io.WriteString(s.out, hideCursor+wrapOff)
	return err
}

// end restores the terminal, leaves the last view above the cursor and erases an echoed ^C. It
// ignores write errors, because a closed terminal needs no cleanup.
func (s *screen) end() { _, _ = io.WriteString(s.out, "\r"+clearBelow+wrapOn+showCursor) }

// drawable is a view that a screen can draw.
type drawable interface {
	// rows returns at least one row, fitted to the given size.
	rows(width, height int, now time.Time) []row
}

// draw replaces the previous view with view.
func (s *screen) draw(view drawable, now time.Time) error {
	width, height := s.size()
	var b strings.Builder
	b.WriteString(s.rewind(width, height))
	rows := view.rows(width, height-1, now) // leave a row for the cursor
	for _, r := range rows {
		// Clear first: clearing after the text would erase the last character of a full row.
		b.WriteString(clearLineEnd + s.painted(r) + "\n")
	}
	b.WriteString(clearBelow)
	s.width, s.height, s.drawn = width, height, len(rows)
	_, err := io.WriteString(s.out, b.String())
	return err
}

// rewind returns the sequence that moves the cursor to the view's first row. After a resize it clears
// the screen instead, because the terminal may have moved or rewrapped the rows.
func (s *screen) rewind(width, height int) string {
	switch {
	case s.drawn == 0:
		return ""
	case width != s.width || height != s.height:
		return clearScreen
	}
	return fmt.Sprintf("\r\x1b[%dA", s.drawn)
}

// painted returns the text of r with its color codes.
func (s *screen) painted(r row) string {
	if color := colors[r.kind]; s.colored && color != "" {
		return color + r.text + plainText
	}
	return r.text
}

// rowKind determines the color and prefix of a row.
type rowKind uint8

const (
	rowStatus  rowKind = iota // the status line
	rowGone                   // an automatic deletion
	rowSame                   // an unchanged line of the result
	rowNew                    // a line added since the previous result
	rowRemoved                // a line removed since the previous result
	rowMore                   // a count of omitted lines
	rowBranch                 // a tree item with children
)

// row is one line of the view.
type row struct {
	kind rowKind
	text string
}

// isTerminal reports whether a standard stream is a terminal.
func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
