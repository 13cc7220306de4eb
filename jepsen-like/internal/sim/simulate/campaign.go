package simulate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/rules"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

// Campaign is a range of seeds to run.
type Campaign struct {
	// First and Last are the first and the last seed.
	First, Last uint64
	// Given holds the parameters that all runs share. The seeds draw the rest.
	Given swarm.Run
	// Processes is the number of parallel runs.
	Processes int
	// Twice runs each seed twice and compares the traces.
	Twice bool
	// Shrunk is the number of failed runs to shrink, and Most limits the runs spent on each.
	Shrunk, Most int
}

// Summary is the result of a campaign.
type Summary struct {
	// These fields count seeds. Differing counts those whose second run had another trace.
	Passed, Failed, Void, Differing int
	// Virtual is the total virtual time of the runs, and Took the campaign's real time.
	Virtual, Took time.Duration
}

// String formats the summary in one line.
func (s Summary) String() string {
	speed := s.Virtual.Minutes() / max(s.Took.Seconds(), 1e-3)
	return fmt.Sprintf("%d seeds passed, %d failed, %d inconclusive, %d did not repeat: %v of virtual time in %v, %.1f virtual minutes per second",
		s.Passed, s.Failed, s.Void, s.Differing, s.Virtual.Round(time.Second), s.Took.Round(time.Second), speed)
}

// work is a campaign in progress.
type work struct {
	Campaign
	program Program
	out     io.Writer
	mu      struct {
		sync.Mutex
		summary Summary
		// next is the next seed to start.
		next   uint64
		failed []Attempt
		err    error
	}
}

// Run runs all seeds and prints a line for each, and then shrinks and prints the failed runs. An
// error means that a run could not be started or ctx is done.
func (c Campaign) Run(ctx context.Context, program Program, out io.Writer) (Summary, error) {
	w := &work{Campaign: c, program: program, out: out}
	w.mu.next = c.First
	began := time.Now()
	var workers sync.WaitGroup
	for range c.Processes {
		workers.Go(func() {
			for seed, ok := w.take(nil); ok; {
				seed, ok = w.take(w.seed(ctx, seed))
			}
		})
	}
	workers.Wait()
	if w.mu.err == nil {
		w.mu.err = w.shrink(ctx)
	}
	w.mu.summary.Took = time.Since(began)
	return w.mu.summary, w.mu.err
}

// take records the error of the caller's last run, and returns the next seed. It returns false if
// there is none or any run had an error.
func (w *work) take(err error) (uint64, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.err = cmp.Or(w.mu.err, err); w.mu.err != nil || w.mu.next > w.Last {
		return 0, false
	}
	w.mu.next++
	return w.mu.next - 1, true
}

// seed runs a seed once or twice.
func (w *work) seed(ctx context.Context, seed uint64) error {
	run := w.Given
	run.Seed = seed
	attempt, err := w.program.Run(ctx, run)
	if err != nil {
		return err
	}
	note := ""
	if w.Twice {
		again, err := w.program.Run(ctx, run)
		if err != nil {
			return err
		}
		note = compare(attempt, again)
	}
	w.add(attempt, note)
	return nil
}

// compare describes how two runs of one seed differ, or returns "".
func compare(one, other Attempt) string {
	if one.Trace == other.Trace && one.Outcome == other.Outcome {
		return ""
	}
	return fmt.Sprintf("second run differs: %s, %d records, trace %s", label(other.Outcome), other.Records, other.Trace)
}

// label returns the word that is printed for an outcome.
func label(outcome swarm.Outcome) string {
	if outcome == swarm.Void {
		return "INCONCLUSIVE"
	}
	return string(outcome)
}

// add counts a run and prints its line.
func (w *work) add(a Attempt, differs string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.mu.summary
	switch {
	case a.Failed():
		s.Failed++
		w.mu.failed = append(w.mu.failed, a)
	case a.Outcome == swarm.Void:
		s.Void++
	default:
		s.Passed++
	}
	s.Virtual += a.Virtual
	fmt.Fprintf(w.out, "seed %d: %s, %v: %v in %v, trace %s\n",
		a.Run.Seed, label(a.Outcome), a.Run, a.Virtual.Round(time.Second), a.Took.Round(time.Second/10), a.Trace)
	if a.Outcome != swarm.Pass {
		printFindings(w.out, a)
	}
	if differs != "" {
		s.Differing++
		fmt.Fprintf(w.out, "    %s\n", differs)
	}
}

// shownFindings limits the printed findings of a run.
const shownFindings = 5

// printFindings prints the violated guarantees and the first findings.
func printFindings(out io.Writer, a Attempt) {
	for _, rule := range a.Rules {
		switch guarantee := rules.Guarantee(rule); {
		case guarantee == "":
		case rule == a.Run.Kind:
			// A kind that calls the Go API reports all its findings under its own name.
			fmt.Fprintf(out, "    the kind %s checks that the cluster recovers, and this guarantee: %s\n", rule, guarantee)
		default:
			fmt.Fprintf(out, "    violated guarantee (%s): %s\n", rules.Label(rule), guarantee)
		}
	}
	for _, finding := range a.Findings[:min(len(a.Findings), shownFindings)] {
		fmt.Fprintf(out, "    %s\n", finding)
	}
	if hidden := len(a.Findings) - shownFindings; hidden > 0 {
		fmt.Fprintf(out, "    and %d more\n", hidden)
	}
}

// triesOfUnrepeatable is how often a smaller run is tried if runs are not deterministic.
const triesOfUnrepeatable = 3

// shrink shrinks the first failed runs, and prints the command that reproduces each.
func (w *work) shrink(ctx context.Context) error {
	shrinker := Shrinker{Again: w.program.Run, Tries: 1, Most: w.Most}
	if !w.program.Repeats {
		shrinker.Tries = triesOfUnrepeatable
	}
	for _, failed := range w.mu.failed[:min(len(w.mu.failed), w.Shrunk)] {
		small, err := shrinker.Shrink(ctx, failed)
		fmt.Fprintf(w.out, "seed %d also fails with\n\n\t%s\n\n", failed.Run.Seed, small.Run.Command())
		printFindings(w.out, small)
		if err != nil {
			return err
		}
	}
	return nil
}

// Shrinker shrinks failed runs.
type Shrinker struct {
	// Again performs a run.
	Again func(ctx context.Context, run swarm.Run) (Attempt, error)
	// Tries is how often a smaller run must pass before it counts as passing. Deterministic runs
	// need one try.
	Tries int
	// Most limits the total number of runs.
	Most int
}

// Shrink repeatedly removes parts of a failed run while it fails in the same way, until nothing can
// be removed or Most runs are spent. It returns the smallest failed run, even with an error, which
// comes from ctx or from a run that could not be started.
func (s Shrinker) Shrink(ctx context.Context, failed Attempt) (Attempt, error) {
	for made := 0; ; {
		next, err := s.smaller(ctx, failed, &made)
		if err != nil || next == nil {
			return failed, err
		}
		failed = *next
	}
}

// smaller returns the first smaller run that fails, or nil.
func (s Shrinker) smaller(ctx context.Context, failed Attempt, made *int) (*Attempt, error) {
	for _, run := range failed.Run.Smaller() {
		for range s.Tries {
			if *made++; *made > s.Most {
				return nil, nil
			}
			attempt, err := s.Again(ctx, run)
			if err != nil {
				return nil, err
			}
			if alike(failed.Result, attempt.Result) {
				return &attempt, nil
			}
		}
	}
	return nil, nil
}

// alike reports whether two runs failed with the same outcome and a common rule.
func alike(a, b swarm.Result) bool {
	return a.Outcome == b.Outcome && a.Failed() &&
		slices.ContainsFunc(a.Rules, func(rule string) bool { return slices.Contains(b.Rules, rule) })
}
