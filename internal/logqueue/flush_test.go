package logqueue

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestFlushContextWaitsForASlowLogWithinItsDeadline(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for name, test := range map[string]struct {
		perLine, timeout, cancelAfter, within time.Duration
		complete                              bool
	}{
		"no deadline":        {perLine: 5 * ms, within: 5 * s, complete: true},
		"just enough time":   {perLine: 5 * ms, timeout: 5500 * ms, within: 5 * s, complete: true},
		"beyond the default": {perLine: 100 * ms, timeout: time.Hour, within: 100 * s, complete: true},
		"default deadline":   {perLine: 97 * ms, within: defaultFlushTimeout}, // no write ends exactly when a step does
		"too little time":    {perLine: 5 * ms, timeout: 3 * s, within: 3 * s},
		"short deadline":     {perLine: 5 * ms, timeout: 500 * ms, within: 500 * ms},
		"past deadline":      {perLine: 5 * ms, timeout: -s, within: 2 * flushStep},
		"canceled":           {perLine: 5 * ms, cancelAfter: s, within: s + 2*flushStep},
	} {
		synctest.Test(t, func(t *testing.T) {
			out, w := newWriter()
			out.slow(test.perLine)
			count(w, 1000)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if test.cancelAfter != 0 {
				time.AfterFunc(test.cancelAfter, cancel)
			}
			if test.timeout != 0 {
				ctx, cancel = context.WithTimeout(ctx, test.timeout)
				defer cancel()
			}
			took, got := timed(func() { w.FlushContext(ctx) }), out.written()
			if last := got[len(got)-1]; took > test.within || last != "999" || (w.Dropped() == 0) != test.complete {
				t.Errorf("%s: after %v, the last line is %q and %d are dropped", name, took, last, w.Dropped())
			}
		})
	}
}

func TestFlushContextDoesNotWaitForABlockedLog(t *testing.T) {
	for _, works := range []time.Duration{0, 2500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			out, w := newWriter()
			start := time.Now()
			out.set(func() error {
				if time.Sleep(5 * time.Millisecond); time.Since(start) > works {
					out.set(nil)
					<-t.Context().Done()
				}
				return nil
			})
			count(w, 1000)
			w.FlushContext(t.Context())
			if w.Flush(); time.Since(start) > works+2*flushStep {
				t.Errorf("waited %v for a log that blocked after %v", time.Since(start), works)
			}
		})
	}
}

func TestFlushContextDoesNotWaitForLaterLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, w := newWriter()
		out.slow(50 * time.Millisecond)
		count(w, 100)
		time.AfterFunc(time.Second, func() { fmt.Fprint(w, "later") })
		if w.FlushContext(t.Context()); len(out.written()) != 100 {
			t.Errorf("%d lines are written, want 100", len(out.written()))
		}
		w.Flush()
	})
}

// An earlier step of a shutdown, such as draining an HTTP server, may have used up the deadline.
func TestFlushContextWritesAShortBacklogAfterItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, w := newWriter()
		out.slow(5 * time.Millisecond)
		count(w, 200)
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		if w.FlushContext(ctx); len(out.written()) != 200 {
			t.Errorf("%d lines are written, want 200", len(out.written()))
		}
	})
}
