package term

import (
	"fmt"
	"io"
	"time"
)

// progressPause is the minimum time between progress updates.
const progressPause = 100 * time.Millisecond

// Progress shows a command's progress on one line of a terminal. Without a terminal it does
// nothing.
type Progress struct {
	// out is nil if there is no terminal.
	out     io.Writer
	what    string
	last    time.Time
	written int64
}

// NewProgress returns a progress line on stderr, labeled with what.
func NewProgress(stderr io.Writer, what string) *Progress {
	if _, ok := NewScreen(stderr); !ok {
		return &Progress{}
	}
	return &Progress{out: stderr, what: what}
}

// Show displays the number of bytes transferred, or a percentage if total is positive.
func (p *Progress) Show(arrived, total int64) {
	if p.out == nil || time.Since(p.last) < progressPause && arrived != total {
		return
	}
	p.last = time.Now()
	text := ByteSize(arrived)
	if total > 0 {
		text = fmt.Sprintf("%d%% of %s", arrived*100/total, ByteSize(total))
	}
	fmt.Fprintf(p.out, "\r%s: %s%s", p.what, text, clearLineEnd)
}

// End erases the line.
func (p *Progress) End() {
	if p.out != nil {
		fmt.Fprint(p.out, "\r"+clearLineEnd)
	}
}

// Write counts a piece of a transfer of unknown size.
func (p *Progress) Write(piece []byte) (int, error) {
	p.written += int64(len(piece))
	p.Show(p.written, 0)
	return len(piece), nil
}
