package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/mutants"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/overlay"
)

// hunt holds the flags of the mutants command. parseHunt describes each field.
type hunt struct {
	mutants.Hunt
	Only []string
	// Share selects a part of those bugs.
	Share         share
	Virtual, Time time.Duration
}

// share selects every n-th mutant, starting with the k-th. The zero value selects all.
type share struct{ k, n int }

// parse reads "k/n".
func (s *share) parse(text string) error {
	first, second, _ := strings.Cut(text, "/")
	k, errK := strconv.Atoi(first)
	n, errN := strconv.Atoi(second)
	if errK != nil || errN != nil || k < 1 || k > n {
		return errors.New("expected k/n with 1 <= k <= n, such as 3/14")
	}
	*s = share{k, n}
	return nil
}

// of returns the selected patches. An empty selection is an error, because it would pass.
func (s share) of(patches []mutants.Patch) ([]mutants.Patch, error) {
	if s.n == 0 {
		return patches, nil
	}
	var selected []mutants.Patch
	for i, patch := range patches {
		if i%s.n == s.k-1 {
			selected = append(selected, patch)
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("-share %d/%d selects none of the %d mutants", s.k, s.n, len(patches))
	}
	return selected, nil
}

// runHunt runs the mutants command and returns the exit status.
func runHunt(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	h, err := parseHunt(args, stderr)
	if err != nil {
		return flagStatus(err)
	}
	sum, err := h.run(ctx, stdout)
	if err != nil {
		return fail(stderr, err)
	}
	if !sum.Good() {
		return exitViolation
	}
	return exitPass
}

// simulatedLimit is the real-time limit of one simulated run. On an idle machine, a correct run
// takes a tenth of it.
const simulatedLimit = time.Minute

// run tests the mutants, and prints each result as it arrives, followed by the table.
func (h hunt) run(ctx context.Context, out io.Writer) (mutants.Summary, error) {
	patches, err := h.patches()
	if err != nil {
		return mutants.Summary{}, err
	}
	h.Builders = map[mutants.Mode]mutants.Builder{
		mutants.Sim:      mutants.Simulated{Virtual: h.Virtual, Limit: simulatedLimit},
		mutants.Real:     realRuns{time: h.Time},
		mutants.RunQueue: rowRuns{},
	}
	h.OwnTest = func(ctx context.Context, dir string, patch mutants.Patch) (bool, error) {
		return patch.OwnTestFails(ctx, dir)
	}
	var scores []mutants.Score
	err = h.All(ctx, patches, func(score mutants.Score) {
		scores = append(scores, score)
		fmt.Fprint(out, score)
	})
	if err != nil {
		return mutants.Summary{}, err
	}
	place := func(s mutants.Score) int {
		return slices.IndexFunc(patches, func(p mutants.Patch) bool { return p.File == s.Patch.File })
	}
	slices.SortFunc(scores, func(a, b mutants.Score) int { return place(a) - place(b) })
	sum := mutants.Sum(scores)
	fmt.Fprintln(out)
	err = mutants.Table(out, scores)
	fmt.Fprintf(out, "\n%v\n", sum)
	return sum, err
}

// patches returns the selected mutants.
func (h hunt) patches() ([]mutants.Patch, error) {
	all, err := mutants.All()
	if err != nil {
		return nil, err
	}
	if len(h.Only) == 0 {
		return h.Share.of(all)
	}
	var chosen []mutants.Patch
	for _, number := range h.Only {
		i := slices.IndexFunc(all, func(p mutants.Patch) bool { return p.Number == number })
		if i < 0 {
			return nil, fmt.Errorf("there is no mutant %s", number)
		}
		chosen = append(chosen, all[i])
	}
	return h.Share.of(chosen)
}

// parseHunt parses the command line, and prints errors or the help to out. After the help it
// returns flag.ErrHelp.
func parseHunt(args []string, out io.Writer) (hunt, error) {
	h := hunt{
		Tries: 3, First: 1, Processes: runtime.NumCPU(),
		Virtual: 20 * time.Second, Time: 15 * time.Second,
	}
	flags := newFlags("jepsen-like mutants", out)
	flags.Func("only", "comma-separated numbers of the mutants to test, as in 3,14b (default all)", func(text string) error {
		h.Only = strings.Split(text, ",")
		return nil
	})
	flags.Func("share", "run only part `k/n` of the mutants: every n-th one, starting with the k-th", h.Share.parse)
	flags.IntVar(&h.Tries, "tries", h.Tries, "number of searches for each bug, each with different seeds")
	flags.Uint64Var(&h.First, "seed", h.First, "the first seed")
	flags.DurationVar(&h.Budget, "budget", h.Budget, "time limit of one try, in real time (0: the patch's own budget)")
	flags.IntVar(&h.Processes, "processes", h.Processes, "number of mutants tested in parallel")
	flags.DurationVar(&h.Virtual, "virtual", h.Virtual, "duration of the fault phase of a simulated run")
	flags.DurationVar(&h.Time, "time", h.Time, "duration of the fault phase of a run on real processes")
	if err := flags.Parse(args); err != nil {
		return hunt{}, err
	}
	return h, checkFlags(flags, h.validate)
}

// validate adds every invalid flag to p.
func (h hunt) validate(p *problems) {
	p.addIf(h.Tries < 1 || h.Processes < 1 || h.First < 1, "-tries, -processes and -seed must be at least 1")
	p.addIf(h.Budget < 0, "-budget is %v, want 0 or more", h.Budget)
	p.addIf(h.Virtual < time.Second || h.Time < time.Second, "-virtual and -time must be at least 1s")
}

// realRuns builds programs for runs on real processes.
type realRuns struct {
	// time is the duration of the fault phase.
	time time.Duration
}

// Build compiles the node binary.
func (r realRuns) Build(ctx context.Context, dir string, changes ...overlay.Set) (mutants.Program, error) {
	program, err := nodes.Build(ctx, dir, changes...)
	return realProgram{realRuns: r, dir: dir, program: program, others: new(others), unmodified: len(changes) == 0}, err
}

type realProgram struct {
	realRuns
	dir     string
	program nodes.Program
	others  *others
	// unmodified is set if no bug is injected.
	unmodified bool
}

// others caches the binaries of older releases by commit.
type others struct {
	sync.Mutex
	paths map[string]string
}

// build returns the binary of a commit, building it on first use. An empty commit has none.
func (o *others) build(ctx context.Context, dir, commit string) (path string, err error) {
	o.Lock()
	defer o.Unlock()
	if commit == "" || o.paths[commit] != "" {
		return o.paths[commit], nil
	}
	if path, err = nodes.BuildCommit(ctx, dir, commit); err == nil {
		o.paths = map[string]string{commit: path}
	}
	return path, err
}

// Run performs a run. It keeps the run directory only after a false alarm.
func (p realProgram) Run(ctx context.Context, patch mutants.Patch, seed uint64) (run mutants.Run, err error) {
	dir, err := os.MkdirTemp(p.dir, fmt.Sprintf("seed-%d-", seed))
	if err != nil {
		return run, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	config := defaults()
	config.Time, config.Seed, config.Workloads = p.time, seed, []string{patch.Workload}
	if patch.Faults != mutants.Any {
		config.Nemeses = strings.Split(patch.Faults, ",")
	}
	if patch.Other != "" {
		// A leader polls the members' feature levels once a second, and must find all of them running between two restarts.
		config.OtherCommit, config.Period, config.Time = patch.Other, 2*config.Period, 2*config.Time
	}
	if config.Other, err = p.others.build(ctx, p.dir, patch.Other); err != nil {
		return run, err
	}
	verdict, err := onProcesses(ctx, config, p.program, dir, io.Discard)
	if err != nil {
		return run, err
	}
	if verdict.Outcome() == harness.Broken {
		return run, fmt.Errorf("the harness failed: %s", verdict.Failure) // its findings prove nothing
	}
	run.Command = fmt.Sprintf("go -C jepsen-like run . -seed %d -time %v -workload %s -nemesis %s",
		seed, config.Time, patch.Workload, strings.Join(config.Nemeses, ","))
	if patch.Other != "" {
		run.Command += fmt.Sprintf(" -period %v -other-commit %s", config.Period, patch.Other)
	}
	run.Rules, run.Finding = broken(verdict)
	if p.unmodified && len(run.Rules) > 0 {
		// Real runs are not deterministic, so this may be the only evidence of a bug.
		kept := filepath.Join(os.TempDir(), "jepsen-like-alarm-"+filepath.Base(dir))
		run.Finding = fmt.Sprintf("kept in %s: %s", kept, run.Finding)
		return run, os.Rename(dir, kept)
	}
	return run, nil
}

// broken returns each violated rule once, and the first finding.
func broken(verdict harness.Verdict) (rules []string, finding string) {
	for _, violation := range verdict.Violations {
		if !slices.Contains(rules, violation.Rule) {
			rules = append(rules, violation.Rule)
		}
	}
	if len(verdict.Violations) > 0 {
		finding = verdict.Violations[0].String()
	}
	return rules, finding
}
