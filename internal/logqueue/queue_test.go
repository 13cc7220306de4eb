package logqueue

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// output is a log whose writes can be slow, blocked or broken.
type output struct {
	mu    sync.Mutex
	lines []string
	// before is called before each write.
	before func() error
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	before := o.before
	o.mu.Unlock()
	if before != nil {
		if err := before(); err != nil {
			return 0, err
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lines = append(o.lines, strings.TrimSpace(string(p)))
	return len(p), nil
}

func (o *output) set(before func() error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.before = before
}

func (o *output) slow(d time.Duration) { o.set(func() error { time.Sleep(d); return nil }) }

func (o *output) block() (resume func()) {
	gate := make(chan struct{})
	o.set(func() error { <-gate; return nil })
	return func() { close(gate); synctest.Wait() }
}

func (o *output) written() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.lines)
}

func newWriter() (*output, *Writer) {
	out := new(output)
	return out, New(func(dropped uint64) { fmt.Fprint(out, "dropped ", dropped) }).Writer(out)
}

func timed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

func count(w io.Writer, lines int) time.Duration {
	return timed(func() {
		for i := range lines {
			fmt.Fprint(w, i)
		}
	})
}

func TestHealthyLogLosesNothingInABurst(t *testing.T) {
	for _, delay := range []time.Duration{0, fastWrite} {
		synctest.Test(t, func(t *testing.T) {
			out, w := newWriter()
			out.slow(delay)
			var callers sync.WaitGroup
			for caller := range 8 {
				callers.Go(func() {
					for i := range maxLines / 4 {
						fmt.Fprint(w, caller, i)
					}
				})
			}
			callers.Wait()
			next := map[string]int{}
			for _, line := range out.written() {
				caller, i, _ := strings.Cut(line, " ")
				if i != fmt.Sprint(next[caller]) {
					t.Fatalf("got %q, want line %d", line, next[caller])
				}
				next[caller]++
			}
			if got := len(out.written()); got != 2*maxLines || w.newest != nil {
				t.Errorf("%d lines are written, and the goroutine runs: %v", got, w.newest != nil)
			}
		})
	}
}

func TestBlockedLogKeepsTheNewestLinesAndReportsTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, w := newWriter()
		resume := out.block()
		if took := count(w, maxLines+11); took != maxWait {
			t.Errorf("the callers waited %v", took)
		}
		if first, second := timed(w.Flush), timed(w.Flush); first != flushStep || second != 0 {
			t.Errorf("Flush waited %v and %v", first, second)
		}
		resume()
		got := out.written()
		if want := []string{"0", "dropped 10", "11"}; !slices.Equal(got[:3], want) || len(got) != maxLines+2 || w.Dropped() != 10 {
			t.Errorf("got %d lines that begin with %q, and %d dropped", len(got), got[:3], w.Dropped())
		}
		fmt.Fprint(w, "healthy")
		if got := out.written(); got[len(got)-1] != "healthy" {
			t.Error("callers do not wait for the log after it has recovered")
		}
	})
}

func TestQueueIsBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, w := newWriter()
		defer out.block()()
		logger := w.Logger(hclog.New(&hclog.LoggerOptions{Output: out}))
		large := strings.Repeat("x", maxBytes/4)
		for _, arg := range []any{large, errors.New(large), []string{large}, &guarded{text: large}, large, large, errors.New(large), fmt.Errorf("%s: %w", large, io.EOF)} {
			logger.Info("large", "value", arg)
		}
		for range 2 * maxLines {
			logger.Debug("hidden")
		}
		if len(w.lines) != 3 || w.Dropped() != 4 {
			t.Errorf("%d lines are queued and %d dropped", len(w.lines), w.Dropped())
		}
	})
}

func TestSlowLogDelaysCallersOnlyAtFirst(t *testing.T) {
	for _, delay := range []time.Duration{fastWrite + 1, 50 * time.Millisecond, time.Second} {
		for _, pause := range []time.Duration{0, time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				out, w := newWriter()
				out.slow(delay)
				var waited time.Duration
				for range 200 {
					waited += count(w, 1)
					time.Sleep(pause)
				}
				time.Sleep(time.Hour)
				if waited > maxWait || len(out.written()) != 200 {
					t.Errorf("%v a line, %v apart: waited %v for %d lines", delay, pause, waited, len(out.written()))
				}
			})
		}
	}
}

func TestFlushOfASlowLogWritesTheLastLines(t *testing.T) {
	for lines, dropped := range map[int]bool{30: false, 1000: true} {
		synctest.Test(t, func(t *testing.T) {
			out, w := newWriter()
			out.slow(50 * time.Millisecond)
			count(w, lines)
			took, got := timed(w.Flush), out.written()
			if took > 2*flushStep || got[len(got)-1] != fmt.Sprint(lines-1) || slices.Contains(got, fmt.Sprint("dropped ", w.Dropped())) != dropped {
				t.Errorf("after %v: %q", took, got)
			}
		})
	}
}

func TestFailedWritesAreReportedOnceTheLogWorks(t *testing.T) {
	for _, fail := range []func() error{
		func() error { return io.ErrClosedPipe },
		func() error { panic("broken logger") },
		func() error { runtime.Goexit(); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			out, w := newWriter()
			out.set(fail)
			count(w, 3)
			out.set(nil)
			count(w, 2)
			if got, want := out.written(), []string{"0", "dropped 3", "1"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// guarded cannot be copied.
type guarded struct{ text string }

func (g *guarded) String() string { return g.text }

type changingError struct{ text string }

func (e *changingError) Error() string { return e.text }

func TestLateLineHasTheValuesAndTheTimeOfItsCall(t *testing.T) {
	type record struct {
		Names []string
		Next  *record
	}
	type hidden struct {
		Shown int
		names []string
	}
	arguments := func() (args []any, change func()) {
		list, data, set, r := []string{"old"}, []byte("old"), map[string]any{"k": []int{1}}, record{Next: &record{Names: []string{"old"}}}
		err := &changingError{"old"}
		args = []any{"list", list, "data", data, "set", set, "record", r.Next, "error", err, "hidden", hidden{1, list}, "nil", nil,
			"format", hclog.Fmt("%s", data), "hex", hclog.Hex(17), "wait", time.Second}
		return args, func() {
			list[0], data[0], set["k"].([]int)[0], r.Next.Names[0], err.text = "new", 'n', 2, "new", "new"
			clear(args)
		}
	}
	forHclog := func(json bool) func(*Queue, io.Writer) func(string, ...any) {
		return func(q *Queue, out io.Writer) func(string, ...any) {
			logger := hclog.New(&hclog.LoggerOptions{Output: out, DisableTime: true, JSONFormat: json})
			if q == nil {
				return func(message string, args ...any) { logger.Info(message, append(args, TimeKey, time.Now().Round(0))...) }
			}
			return q.Logger(logger).Info
		}
	}
	forSlog := func(q *Queue, out io.Writer) func(string, ...any) {
		handler := slog.Handler(slog.NewJSONHandler(out, nil))
		if q != nil {
			handler = q.Handler(handler)
		}
		return slog.New(handler).WithGroup("g").With("a", 1).Info
	}
	for _, newLog := range []func(*Queue, io.Writer) func(string, ...any){forHclog(false), forHclog(true), forSlog} {
		synctest.Test(t, func(t *testing.T) {
			out, w := newWriter()
			resume := out.block()
			count(w, 1)
			var direct bytes.Buffer
			args, change := arguments()
			newLog(nil, &direct)("line", args...)
			newLog(w.Queue, out)("line", args...)
			change()
			time.Sleep(time.Minute)
			resume()
			if got, want := out.written()[1], strings.TrimSpace(direct.String()); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

func TestValuesThatCannotBeCopiedAreFormatted(t *testing.T) {
	type ring struct{ Next *ring }
	cycle, g, err := new(ring), &guarded{"old"}, &changingError{"old"}
	cycle.Next = cycle
	frozen := new(freezer).args([]any{g, err, (*changingError)(nil), cycle})
	g.text, err.text = "new", "new"
	if got := fmt.Sprintf("%v", frozen[:3]); got != "[old old <nil>]" || !errors.Is(frozen[1].(error), err) {
		t.Errorf("got %s", got)
	}
	if _, ok := frozen[3].(string); !ok {
		t.Errorf("a cycle became a %T", frozen[3])
	}
}
