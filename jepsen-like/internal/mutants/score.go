package mutants

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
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
	// OwnTestFails is set if the test that the patch names fails with it. It is false if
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
// whether the named test failed.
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

// Table writes one row per mutant.
func Table(out io.Writer, scores []Score) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "bug\tworkload\tfaults\tchecker\tscore\tseeds\truns\tvirtual\treal\tby others\tfalse alarms")
	for _, s := range scores {
		fmt.Fprintln(w, strings.Join(s.row(), "\t"))
	}
	return w.Flush()
}

// String describes the result for a mutant in a few lines.
func (s Score) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s %s: %s, %d false alarms\n", s.Patch.Number, s.Patch.Name, s.hits(), len(s.Sound.Alarms))
	if s.Patch.Test != "" {
		fmt.Fprintf(&text, "    %s fails with it: %t\n", s.Patch.Test, s.OwnTestFails)
	}
	for _, try := range s.Tries {
		fmt.Fprintf(&text, "    %s\n", try)
	}
	for _, alarm := range s.Sound.Alarms {
		fmt.Fprintf(&text, "    FALSE ALARM: %s\n", alarm)
	}
	return text.String()
}

// String describes the result in a few lines.
func (t Try) String() string {
	if t.Found != nil {
		return fmt.Sprintf("after %d runs, %v of virtual time in %v: %s", t.Runs, t.Virtual.Round(time.Second), t.Took.Round(time.Second/10), t.Found)
	}
	return fmt.Sprintf("NOT FOUND in %d runs, %v of virtual time in %v; found by other checkers: %s",
		t.Runs, t.Virtual.Round(time.Second), t.Took.Round(time.Second/10), orNone(distinct(t.Others)))
}

// String describes the result in a few lines.
func (a Alarm) String() string {
	first, _, _ := strings.Cut(a.Finding, "\n")
	return fmt.Sprintf("seed %d violates %s: %s\n        %s", a.Seed, strings.Join(a.Rules, ", "), first, a.Command)
}

// row returns a mutant's row of the table.
func (s Score) row() []string {
	var seeds, others []string
	var virtual time.Duration
	runs := 0
	for _, try := range s.Tries {
		runs += try.Runs
		virtual += try.Virtual
		others = append(others, try.Others...)
		if try.Found != nil {
			seeds = append(seeds, fmt.Sprint(try.Found.Seed))
		}
	}
	return []string{
		s.Patch.Number + " " + s.Patch.Name, s.Patch.Workload, s.Patch.Faults, s.Patch.Checker,
		s.hits(), orNone(seeds), fmt.Sprint(runs),
		virtual.Round(time.Second).String(), s.Took.Round(time.Second / 10).String(),
		orNone(distinct(others)), fmt.Sprintf("%d in %d", len(s.Sound.Alarms), s.Sound.Runs),
	}
}

// hits says how often the bug was found.
func (s Score) hits() string {
	switch {
	case s.Patch.Mode != Test:
		return fmt.Sprintf("found %d of %d", s.Hits(), len(s.Tries))
	case s.OwnTestFails:
		return "found by its test"
	}
	return "NOT found by its test"
}

// distinct returns the names sorted and without duplicates.
func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// orNone joins the names.
func orNone(names []string) string {
	if len(names) == 0 {
		return "-"
	}
	return strings.Join(names, ",")
}

// Summary is the result for all mutants.
type Summary struct {
	// Bugs is the number of mutants, and Found the number that were detected in every try.
	Bugs, Found int
	// OwnTests is the number of mutants that name a test, and Failed the number of those
	// tests that fail with their bug.
	OwnTests, Failed int
	// Alarms is the number of false alarms among the Runs of the unmodified build.
	Alarms, Runs int
	// Virtual and Took are the times of those runs, and Hunted is the real time of the tries.
	Virtual, Took, Hunted time.Duration
}

// Sum adds up scores.
func Sum(scores []Score) Summary {
	var sum Summary
	for _, s := range scores {
		sum.Bugs++
		if s.Found() {
			sum.Found++
		}
		if s.Patch.Test != "" {
			sum.OwnTests++
		}
		if s.OwnTestFails {
			sum.Failed++
		}
		sum.Alarms += len(s.Sound.Alarms)
		sum.Runs += s.Sound.Runs
		sum.Virtual += s.Sound.Virtual
		sum.Took += s.Sound.Took
		sum.Hunted += s.Took
	}
	return sum
}

// Good reports whether every mutant was detected without a false alarm.
func (s Summary) Good() bool {
	return s.Found == s.Bugs && s.Failed == s.OwnTests && s.Alarms == 0
}

// String formats the summary in three lines.
func (s Summary) String() string {
	return fmt.Sprintf("%d of %d mutants found in every try, in %v\n%d of %d named tests fail with their mutant\n%d "+
		"false alarms in %d runs of the unmodified build, %v of virtual time in %v",
		s.Found, s.Bugs, s.Hunted.Round(time.Second), s.Failed, s.OwnTests,
		s.Alarms, s.Runs, s.Virtual.Round(time.Second), s.Took.Round(time.Second))
}
