package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// tailLines is how many lines of a node's log are kept.
const tailLines = 12

// tail keeps the last lines of a log, with the virtual time of each.
type tail struct {
	began time.Time

	mu    sync.Mutex
	ended bool
	lines []string
}

// Write implements io.Writer, for a logger that writes a line at a time.
func (l *tail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.lines = append(l.lines, since(l.began)+" "+strings.TrimSpace(string(line)))
		l.lines = l.lines[max(0, len(l.lines)-tailLines):]
	}
	return len(line), nil
}

// end discards all further lines, so that a killed node logs nothing.
func (l *tail) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

func (l *tail) last() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// since returns the virtual time since the test began.
func since(began time.Time) string {
	return fmt.Sprintf("%8.3fs", time.Since(began).Seconds())
}

// note appends to the event log. The caller must hold c.mu.
func (c *Cluster) note(format string, args ...any) {
	c.events = append(c.events, since(c.began)+" "+fmt.Sprintf(format, args...))
}

// report describes the cluster's state for a failed test.
func (c *Cluster) report() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var b strings.Builder
	fmt.Fprintf(&b, "cluster state after %v, with %s=%d\n", time.Since(c.began), SeedVariable, c.seed)
	fmt.Fprintln(&b, "(the seed fixes the choices of RandomFaults, but not elections or goroutine scheduling: repeat with go test -count=100)")
	for _, m := range c.all() {
		if m.node != nil {
			fmt.Fprintln(&b, m)
		}
	}
	fmt.Fprintf(&b, "events:\n  %s\n", strings.Join(c.events, "\n  "))
	for _, m := range c.all() {
		if m.node != nil {
			fmt.Fprintf(&b, "log tail of %s:\n  %s\n", m.id, strings.Join(m.log.last(), "\n  "))
		}
	}
	return b.String()
}

// String describes the node's status and its leader.
func (m *member) String() string {
	s := m.node.Status()
	text := fmt.Sprintf("  %s: %s in term %d, leader %q, revision %d, digest %x", m.id, s.Role, s.Term, s.Leader, s.Revision, s.Digest[:4])
	switch {
	case m.mirror && s.Staleness > 0:
		text += fmt.Sprintf(", following %q, stale for %v", s.Upstream, s.Staleness)
	case m.mirror:
		text += fmt.Sprintf(", following %q", s.Upstream)
	}
	switch {
	case m.killed:
		text = fmt.Sprintf("  %s: killed", m.id)
	case s.Err != nil:
		text += ", stopped: " + s.Err.Error()
	case m.paused:
		text += ", paused"
	}
	if m.partitioned {
		text += ", partitioned"
	}
	return text
}
