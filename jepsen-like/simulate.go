package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/scratch"
	"example.com/gstate/jepsen-like/internal/sim/simulate"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

// simulation holds the flags of the simulate command. parseSimulation describes each field.
type simulation struct {
	simulate.Campaign
	Limit  time.Duration
	Traces string
	Keep   string
	Plant  string
	Binary string
}

// runSimulations runs the simulate command and returns the exit status.
func runSimulations(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	s, err := parseSimulation(args, stderr)
	if err != nil {
		return flagStatus(err)
	}
	status, err := s.run(ctx, stdout)
	if err != nil {
		return fail(stderr, err)
	}
	return status
}

// voidShare is the percentage of runs that may be void. Some seeds happen to test too little.
const voidShare = 10

// worst returns the exit status of the worst run, tolerating a few void runs.
func worst(summary simulate.Summary) int {
	switch {
	case summary.Failed > 0:
		return exitViolation
	case summary.Differing > 0:
		return exitBroken
	case 100*summary.Void > voidShare*(summary.Void+summary.Passed):
		return exitVoid
	}
	return exitPass
}

// run builds the program, runs all seeds, prints the summary and returns the exit
// status. It leaves no files except those that -traces, -keep and -binary ask for.
func (s simulation) run(ctx context.Context, out io.Writer) (status int, err error) {
	if err := errors.Join(makeDir("traces", s.Traces), makeDir("keep", s.Keep)); err != nil {
		return exitBroken, err
	}
	dir, err := scratch.Make("", "jepsen-like-simulate-")
	if err != nil {
		return exitBroken, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	binary, err := filepath.Abs(cmp.Or(s.Binary, filepath.Join(dir.Path(), "sim.test")))
	if err != nil {
		return exitBroken, err
	}
	program, err := simulate.BuildAt(ctx, binary, dir.Path())
	if err != nil {
		return exitBroken, err
	}
	program.Limit, program.Traces, program.Keep = s.Limit, s.Traces, s.Keep
	if s.Plant != "" {
		program.Extra = append(program.Extra, "-plant", s.Plant)
	}
	campaign := s.Campaign
	if !program.Repeats {
		fmt.Fprintf(out, "no overlay: %v\n%s\n", program.WhyNot, withoutOverlay)
		campaign.Twice = false
	}
	summary, err := campaign.Run(ctx, program, out)
	fmt.Fprintln(out, summary)
	reports, _ := fs.Glob(os.DirFS(s.Keep), "seed-*/*.html") // finds nothing without -keep
	for _, report := range reports {
		fmt.Fprintln(out, "report:", filepath.Join(s.Keep, report))
	}
	status = worst(summary)
	if s.Twice && !campaign.Twice && status == exitPass {
		fmt.Fprintln(out, "INCONCLUSIVE: -twice needs the overlay, so each seed ran once and determinism was not checked")
		status = exitVoid
	}
	return status, err
}

// withoutOverlay lists what a simulation cannot do with an unpatched runtime.
const withoutOverlay = "left out: deterministic replay, storage in files, and all disk, file and clock faults"

const simulateUsage = `Usage: jepsen-like simulate [flags]

Runs simulated clusters in virtual time, one process per seed. The seed chooses
every setting that no flag gives.
`

// parseSimulation parses the command line, and prints errors or the help to out. After the help it
// returns flag.ErrHelp.
func parseSimulation(args []string, out io.Writer) (simulation, error) {
	s := simulation{
		First: 1, Last: 100, Given: swarm.Run{Virtual: 10 * time.Minute}, Processes: runtime.NumCPU(),
		Shrunk: 3, Most: 60,
		Limit: 10 * time.Minute,
	}
	flags := newFlags("jepsen-like simulate", out)
	flags.Usage = usage(flags, simulateUsage)
	flags.Func("seeds", "one seed, or a `range` such as 1-500 (default 1-100)", s.setSeeds)
	flags.IntVar(&s.Processes, "processes", s.Processes, "number of runs in parallel")
	flags.BoolVar(&s.Twice, "twice", s.Twice, "run each seed twice and check that the traces are identical")
	flags.IntVar(&s.Shrunk, "shrink", s.Shrunk, "number of failed runs to shrink")
	flags.IntVar(&s.Most, "shrink-runs", s.Most, "maximum number of runs spent on shrinking each failure")
	flags.DurationVar(&s.Limit, "limit", s.Limit, "timeout of one run, in real time")
	flags.StringVar(&s.Traces, "traces", s.Traces, "write the trace of each run to this `directory`")
	flags.StringVar(&s.Keep, "keep", s.Keep, "keep failed runs of -kind service, with their reports, in this `directory`")
	flags.StringVar(&s.Plant, "plant", s.Plant, "inject this `bug` into the nodes, to test the checkers")
	flags.StringVar(&s.Binary, "binary", s.Binary, "keep the compiled simulator in this `file`, so that later runs link it again only after a change")
	s.Given.Bind(flags)
	if err := flags.Parse(args); err != nil {
		return simulation{}, err
	}
	return s, checkFlags(flags, s.validate)
}

// setSeeds parses a seed or a range of seeds.
func (s *simulation) setSeeds(text string) error {
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}
	var err, lastErr error
	s.First, err = strconv.ParseUint(first, 10, 63)
	s.Last, lastErr = strconv.ParseUint(last, 10, 63)
	return errors.Join(err, lastErr)
}

// validate adds every invalid flag to p. Each run validates its own kind and faults.
func (s simulation) validate(p *problems) {
	p.addIf(s.First < 1 || s.Last < s.First, "-seeds is %d-%d, want an ascending range that starts at 1 or higher", s.First, s.Last)
	p.addIf(s.Processes < 1, "-processes is %d, want 1 or more", s.Processes)
	p.addIf(s.Shrunk < 0 || s.Most < 0, "-shrink is %d and -shrink-runs %d, want 0 or more", s.Shrunk, s.Most)
	p.addIf(s.Limit <= 0, "-limit is %v, want more than 0", s.Limit)
	p.addIf(s.Given.Clients < 0 || s.Given.Rate < 0 || s.Given.Period < 0, "-clients is %d, -rate %d and -period %v, want 0 (chosen by the seed) or more", s.Given.Clients, s.Given.Rate, s.Given.Period)
	_, err := workload.Choose(workload.All(nil), s.Given.Workloads)
	p.addIf(err != nil, "-workload: %w", err)
	p.addIf(s.Given.Virtual < time.Second, "-virtual is %v, want at least 1s", s.Given.Virtual)
	p.addIf(s.Given.Nodes != 0 && (s.Given.Nodes < 3 || s.Given.Nodes > maxNodes), "-nodes is %d, want 3 to %d", s.Given.Nodes, maxNodes)
}
