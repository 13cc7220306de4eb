package mutants

import (
	"context"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/overlay"
)

// Builder builds the programs of one mode.
type Builder interface {
	// Build compiles the system with the changes into dir.
	Build(ctx context.Context, dir string, changes ...overlay.Set) (Program, error)
}

// Program is a build of the system, with or without a bug. It is safe for concurrent use.
type Program interface {
	// Run runs a seed with the patch's workload and faults. An error means that there is no result.
	Run(ctx context.Context, patch Patch, seed uint64) (Run, error)
}

// Run is the result of one run.
type Run struct {
	// Rules are the violated rules.
	Rules []string
	// Finding is the first violation, and Command repeats the run.
	Finding, Command string
	// Virtual is the run's virtual time.
	Virtual time.Duration
}

// Score is the result for one mutant.
type Score struct {
	Patch Patch
	// OwnTestFails is set if the library test that the patch names fails with it. It is false if
	// the patch names none.
	OwnTestFails bool
	Tries        []Try
	// Took is the real time of all tries.
	Took time.Duration
	// Sound is the result of the same seeds on the unmodified build.
	Sound Sound
}

// Sound is the result of runs on the unmodified build.
type Sound struct {
	Runs          int
	Virtual, Took time.Duration
	// Alarms are the false alarms.
	Alarms []Alarm
}

// Try is one search for a bug.
type Try struct {
	// Found is the first run that violated the expected rule.
	Found *Alarm
	// Others lists each other violated rule once.
	Others []string
	// Runs, Virtual and Took measure the search, up to the run that found the bug.
	Runs          int
	Virtual, Took time.Duration
}

// Alarm is a run that violated a rule.
type Alarm struct {
	Seed uint64
	Run
}

// Found reports whether the expected checker found the bug in every try or, in the mode Test,
// whether the library's test failed.
func (s Score) Found() bool {
	if s.Patch.Mode == Test {
		return s.OwnTestFails
	}
	return len(s.Tries) > 0 && s.Hits() == len(s.Tries)
}

// Hits returns the number of tries in which the expected checker found the bug.
func (s Score) Hits() int {
	hits := 0
	for _, try := range s.Tries {
		if try.Found != nil {
			hits++
		}
	}
	return hits
}

// add records a run.
func (t *Try) add(run Run, seed uint64, expected string) {
	t.Runs++
	t.Virtual += run.Virtual
	for _, rule := range run.Rules {
		if rule == expected {
			t.Found = &Alarm{seed, run}
		} else if !slices.Contains(t.Others, rule) {
			t.Others = append(t.Others, rule)
		}
	}
}
