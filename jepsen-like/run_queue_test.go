package main

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue/table"
)

func TestRunQueueRejectsInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-rows all-600,flood":           `-rows: unknown row "flood", want all`,
		"-time 24s":                     "-time is 24s",
		"-parallel 0":                   "-parallel is 0",
		"-commit HEAD -rows admit-10ms": "-commit cannot run the rows that use Admit",
		"quota":                         `unexpected argument "quota"`,
	} {
		var stderr strings.Builder
		status := run(t.Context(), strings.Fields("run-queue "+args), io.Discard, &stderr)
		if status != exitBroken || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: status %d and %q, want %q", args, status, &stderr, want)
		}
	}
}

func TestRowsRunSideBySideUnlessTheyUseCPUTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rows := []table.Row{{}, {}, {}, {Alone: true}, {}, {}}
		var running atomic.Int32
		began := time.Now()
		runRows(t.Context(), rows, 2, io.Discard, func(i int) (table.Result, error) {
			running.Add(1)
			defer running.Add(-1)
			time.Sleep(time.Second)
			if n := running.Load(); n > 2 || rows[i].Alone && n > 1 {
				t.Errorf("row %d is one of %d that run", i, n)
			}
			time.Sleep(time.Second)
			return table.Result{}, nil
		})
		if took := time.Since(began); took != 8*time.Second {
			t.Errorf("the rows took %v, want four turns of 2 s", took)
		}
	})
}

func TestWorstRowGivesTheStatus(t *testing.T) {
	results := []table.Result{{}, {Undecided: []string{"x"}}, {Violations: []string{"x"}}, {}}
	for last, want := range []int{exitPass, exitVoid, exitViolation, exitBroken} {
		status := runRows(t.Context(), make([]table.Row, last+1), 1, io.Discard, func(i int) (table.Result, error) {
			if i = last - i; i == 3 { // the worst comes first
				return table.Result{}, errors.New("no ports")
			}
			return results[i], nil
		})
		if status != want {
			t.Errorf("status %d, want %d", status, want)
		}
	}
}
