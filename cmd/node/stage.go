package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	// stageSize is the smallest cluster that tolerates a failure.
	stageSize = 3

	// stageTimeout is half the default Raft timeout. It shortens the demo's failover, and a
	// spurious election on a busy machine is harmless.
	stageTimeout = 500 * time.Millisecond

	// callTimeout bounds each call of the demo. It covers several elections.
	callTimeout = 8 * time.Second

	// startTimeout bounds the time for a node to become ready, even on a busy machine.
	startTimeout = 20 * time.Second
)

// stage is the state shared by the demo's scenarios: the nodes and the output. Only the goroutine
// that runs the scenarios prints.
type stage struct {
	out io.Writer
	// program is the command that runs this program, for use in suggestions.
	program string
	// dir holds the nodes' data directories and logs.
	dir string
	// instances are the nodes, ordered by ID. The first scenario creates them.
	instances []*instance
	// scene is the number of the current scenario.
	scene int
	// broken counts the failed checks.
	broken int
}

// title prints the heading of the next scenario.
func (s *stage) title(text string) {
	s.scene++
	fmt.Fprintf(s.out, "\n%d. %s\n", s.scene, text)
}

// say prints an indented, wrapped message.
func (s *stage) say(format string, args ...any) {
	fmt.Fprintf(s.out, "   %s\n", wrapped(fmt.Sprintf(format, args...), "   "))
}

// wrapped word-wraps text to the default terminal width, and prefixes continuation lines with
// indent.
func wrapped(text, indent string) string {
	var b strings.Builder
	column := len(indent)
	for i, word := range strings.Split(text, " ") {
		width := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case column+1+width > usualWidth:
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

// check prints the result of a check. After a failure the demo continues, to show every failure,
// but exits with a nonzero status.
func (s *stage) check(held bool, format string, args ...any) {
	verdict := "[ ok ]"
	if !held {
		verdict, s.broken = "[FAIL]", s.broken+1
	}
	fmt.Fprintf(s.out, "   %s %s\n", verdict, wrapped(fmt.Sprintf(format, args...), "          "))
}

// stop shuts all nodes down gracefully and waits for them, for little more than stopPatience.
func (s *stage) stop() {
	var stopping sync.WaitGroup
	for _, i := range s.instances {
		if i.process != nil {
			stopping.Go(i.process.stop)
		}
		i.nodes.close()
	}
	stopping.Wait()
}

// named returns the node with the given ID.
func (s *stage) named(id string) (*instance, error) {
	for _, i := range s.instances {
		if i.id == id {
			return i, nil
		}
	}
	return nil, errors.New("no such node: " + id)
}
