package main

import (
	"fmt"
	"io"
	"time"
)

// progressPause is the minimum time between progress updates.
const progressPause = 100 * time.Millisecond

// progress shows a command's progress on one line of a terminal. Without a terminal it does
// nothing.
type progress struct {
	// out is nil if there is no terminal.
	out  io.Writer
	what string
	last time.Time
}

// progressOn returns a progress line on stderr, labeled with what.
func progressOn(stderr io.Writer, what string) *progress {
	if _, ok := screenOn(stderr); !ok {
		return &progress{}
	}
	return &progress{out: stderr, what: what}
}

// show displays the number of bytes transferred, or a percentage if total is positive.
func (p *progress) show(arrived, total int64) {
	if p.out == nil || time.Since(p.last) < progressPause && arrived != total {
		return
	}
	p.last = time.Now()
	text := byteSize(arrived)
	if total > 0 {
		text = fmt.Sprintf("%d%% of %s", arrived*100/total, byteSize(total))
	}
	fmt.Fprintf(p.out, "\r%s: %s%s", p.what, text, clearLineEnd)
}

// end erases the line.
func (p *progress) end() {
	if p.out != nil {
		fmt.Fprint(p.out, "\r"+clearLineEnd)
	}
}

// counting wraps target in a writer that reports its progress to p.
func (p *progress) counting(target io.Writer) io.Writer {
	return &countedWriter{target: target, shown: p}
}

type countedWriter struct {
	target io.Writer
	bytes  int64
	shown  *progress
}

// Write implements io.Writer.
func (w *countedWriter) Write(piece []byte) (int, error) {
	n, err := w.target.Write(piece)
	w.bytes += int64(n)
	w.shown.show(w.bytes, 0)
	return n, err
}
