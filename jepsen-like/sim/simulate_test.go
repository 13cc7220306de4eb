package sim

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/sim/bugs"
	"example.com/gstate/jepsen-like/internal/sim/catalog"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

// given holds the parameters that flags set. The seed draws the rest.
var given = swarm.Run{Virtual: 6 * time.Second}

func init() { given.Bind(flag.CommandLine) }

// The flags with which package simulate starts a run.
var (
	resultTo = flag.String("result", "", "write the simulation's result to this file")
	traceTo  = flag.String("trace", "", "write the simulation's trace to this file")
	recordTo = flag.String("record", "", "if a run of kind service fails, create this directory with its history and report")
	storeIn  = flag.String("folder", "", "directory for the simulated nodes' files; empty stores in memory")
	planted  = flag.String("plant", "", "inject this bug into the nodes")
)

// TestSimulate performs one run per seed, each with its own kind, size and faults.
func TestSimulate(t *testing.T) {
	if err := catalog.Menu().Check(given); err != nil {
		t.Fatal(err)
	}
	if _, known := bugs.ByName[*planted]; !known {
		t.Fatalf("-plant is %q, want one of %q", *planted, slices.Sorted(maps.Keys(bugs.ByName)))
	}
	for i := range uint64(seedCount()) {
		drawn := swarm.Draw(*first+i, given.Kind, catalog.Menu()).Lasting(given.Virtual)
		run := catalog.Menu().Within(given.Over(drawn))
		t.Run(fmt.Sprint("seed ", run.Seed), func(t *testing.T) {
			t.Parallel()
			store(t, swarm.Result{Run: run, Outcome: swarm.Begun})
			result := playUntilConclusive(t, run)
			run = result.Run
			store(t, result)
			t.Logf("%v: %v, %v of virtual time, %d records, trace %s", run, result.Outcome, result.Virtual, result.Records, result.Trace)
			if result.Outcome != swarm.Pass {
				t.Errorf("seed %d: %s\n%s\nto reproduce it:\n\t%s", run.Seed, result.Outcome, strings.Join(result.Findings, "\n"), run.Command())
			}
		})
	}
}

// extensions is how often go test doubles the length of an inconclusive run.
const extensions = 3

// playUntilConclusive performs a run. Under go test the runtime is not seeded, so a short run can by chance miss
// a case that its workloads must meet. It is then repeated for twice as long. Package simulate gets the first result.
func playUntilConclusive(t *testing.T, run swarm.Run) swarm.Result {
	for extended := 0; ; extended++ {
		result := catalog.Play(t, run, catalog.Options{Bug: *planted, Trace: openTrace(t), StoreDir: *storeIn, RecordTo: *recordTo, Absence: *absence})
		if result.Outcome != swarm.Void || *resultTo != "" || extended == extensions {
			return result
		}
		t.Logf("inconclusive after %v: %s", run.Virtual, strings.Join(result.Findings, "; "))
		run.Virtual *= 2
	}
}

// store writes the result to the file of -result, if any.
func store(t *testing.T, result swarm.Result) {
	if *resultTo == "" {
		return
	}
	if err := result.Write(*resultTo); err != nil {
		t.Fatal(err)
	}
}

// openTrace opens the file of -trace, or returns nil.
func openTrace(t *testing.T) io.Writer {
	if *traceTo == "" {
		return nil
	}
	file, err := os.Create(*traceTo)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}
