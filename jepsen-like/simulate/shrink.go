package simulate

import (
	"context"
	"slices"

	"example.com/gstate/jepsen-like/swarm"
)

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
