package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/bench/system"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// run executes the command line.
func run(ctx context.Context, args []string, out io.Writer) error {
	switch {
	case len(args) > 0 && args[0] == nodeCommand:
		return serveNode()
	case len(args) > 0 && args[0] == compareCommand:
		return compare(args[1:], out)
	}
	p, err := parse(args, out)
	if err != nil {
		return err
	}
	results, err := p.measure(ctx, launch, out)
	if err != nil {
		return err
	}
	return results.write(p.out, out)
}

// plan describes a run.
type plan struct {
	// systems are the entries of -systems: NAME or NAME@EXECUTABLE.
	systems     []string
	experiments []experiment
	rounds      int
	options     Options
	out         string
	// profiles is the directory for profiles, or empty. trace adds execution traces to them.
	profiles string
	trace    bool
}

func parse(args []string, out io.Writer) (p plan, err error) {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(out)
	systems := flags.String("systems", "gstate,etcd,dragonboat,raft,raft-packed", "systems to measure, each NAME or NAME@EXECUTABLE for another build of this program; the first is compared with the others")
	chosen := flags.String("experiments", "", "experiments to run (default all)")
	writers := flags.String("writers", "1,16,64,256,1024", "numbers of concurrent writers")
	rates := flags.String("arrivals", "100,1000,5000", "comma-separated rates of the arrivals experiment, in writes per second for the whole cluster")
	places := flags.String("places", strings.Join(placeNames, ","), "where the writers run: on all nodes, on one follower, on the leader")
	flags.IntVar(&p.rounds, "rounds", 5, "number of measurements of each system")
	flags.IntVar(&p.options.Items, "items", 200_000, "number of items in the memory, records, nested records, clean restart and mirrors experiments; overwrites, ttl and api use at most 10,000, and those with wide records a tenth")
	flags.IntVar(&p.options.Mirrors, "mirrors", 50, "number of processes in the mirrors experiment")
	flags.IntVar(&p.options.Fleet.Agents, "agents", 10_000, "number of watchers in the fleet experiment")
	flags.IntVar(&p.options.Fleet.AppsPerAgent, "agent-records", 10, "number of records of each watcher in the fleet experiment")
	flags.IntVar(&p.options.Fleet.Rate, "rate", 1000, "writes per second in the fleet experiment")
	flags.DurationVar(&p.options.Duration, "time", 4*time.Second, "duration of each load")
	flags.DurationVar(&p.options.RoundTrip, "rtt", 2*time.Millisecond, "round-trip time between nodes in the experiments with a delay")
	flags.StringVar(&p.out, "out", "results", "directory for results.json, table.md and the plots")
	flags.StringVar(&p.profiles, "profiles", "", "directory for each node's CPU and allocation profiles of each load (default none)")
	flags.BoolVar(&p.trace, "trace", false, "add execution traces to -profiles")
	if err := flags.Parse(args); err != nil {
		return p, err
	}
	if flags.NArg() > 0 {
		return p, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if p.rounds < 1 || p.options.Duration <= 0 || p.options.Items < 1 || p.options.Mirrors < 1 {
		return p, errors.New("-rounds, -time, -items and -mirrors must be positive")
	}
	if size := p.options.Fleet; size.Agents < nodes || size.AppsPerAgent < 1 || size.Rate < 1 {
		return p, fmt.Errorf("-agents must be at least %d, and -agent-records and -rate must be positive", nodes)
	}
	if p.options.RoundTrip <= 0 {
		return p, errors.New("-rtt must be positive")
	}
	if p.trace && p.profiles == "" {
		return p, errors.New("-trace requires -profiles")
	}
	p.systems = strings.Split(*systems, ",")
	for _, entry := range p.systems {
		if _, _, err := resolveSystem(entry); err != nil {
			return p, fmt.Errorf("-systems: %w", err)
		}
	}
	p.options.Places = strings.Split(*places, ",")
	for _, name := range p.options.Places {
		if !slices.Contains(placeNames, name) {
			return p, fmt.Errorf("-places: unknown place %q, want one of %s", name, strings.Join(placeNames, ", "))
		}
	}
	if p.options.Writers, err = parseCounts("-writers", *writers); err != nil {
		return p, err
	}
	if p.options.Arrivals, err = parseCounts("-arrivals", *rates); err != nil {
		return p, err
	}
	p.experiments, err = selectExperiments(*chosen)
	return p, err
}

// parseCounts parses a flag's comma-separated list of positive integers.
func parseCounts(flag, list string) (counts []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		count, err := strconv.Atoi(text)
		if err != nil || count < 1 {
			return nil, fmt.Errorf("%s: %q is not a positive integer", flag, text)
		}
		counts = append(counts, count)
	}
	return counts, nil
}

// resolveSystem returns the system that an entry of -systems names, and the absolute path of the
// executable that runs its nodes.
func resolveSystem(entry string) (name, executable string, err error) {
	name, path, otherBuild := strings.Cut(entry, "@")
	if system.All()[name] == nil {
		return "", "", fmt.Errorf("unknown system %q, want one of %s", name, strings.Join(slices.Sorted(maps.Keys(system.All())), ", "))
	}
	if !otherBuild {
		executable, err = os.Executable()
		return name, executable, err
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", "", err
	}
	executable, err = exec.LookPath(path)
	return name, executable, err
}

// selectExperiments returns the experiments in a comma-separated list, or all if the list is empty.
func selectExperiments(names string) (chosen []experiment, err error) {
	all := experiments()
	if names == "" {
		return all, nil
	}
	var known []string
	for _, e := range all {
		known = append(known, e.name)
	}
	for name := range strings.SplitSeq(names, ",") {
		at := slices.Index(known, name)
		if at < 0 {
			return nil, fmt.Errorf("unknown experiment %q, want one of %s", name, strings.Join(known, ", "))
		}
		chosen = append(chosen, all[at])
	}
	return chosen, nil
}

// peerAttempts is the number of attempts for each system but the first, so that a transient failure of a
// reference system does not waste the whole run.
const peerAttempts = 3

// launcher starts a fleet for an entry of -systems.
type launcher func(ctx context.Context, entry string, roundTrip time.Duration) (*fleet, error)

// measure runs every experiment on every system, one at a time.
func (p plan) measure(ctx context.Context, launch launcher, out io.Writer) (results, error) {
	r := results{Systems: p.systems}
	for round := range p.rounds {
		for _, e := range p.experiments {
			for _, name := range roundOrder(p.systems, round) {
				step := fmt.Sprintf("round %d, %s of %s", round+1, e.name, name)
				figures, err := p.measureOnce(ctx, launch, name, e, round)
				if errors.Is(err, errOldBuild) {
					fmt.Fprintf(out, "%s skipped: %v\n", step, errOldBuild)
					continue
				}
				for attempt := 1; err != nil && name != p.systems[0] && attempt < peerAttempts && ctx.Err() == nil; attempt++ {
					fmt.Fprintf(out, "%s failed, retrying: %v\n", step, err)
					figures, err = p.measureOnce(ctx, launch, name, e, round)
				}
				if err != nil {
					return results{}, fmt.Errorf("%s: %w", step, err)
				}
				r.add(name, figures)
				fmt.Fprintln(out, step)
			}
		}
	}
	return r, nil
}

// roundOrder returns the order of the systems in a round. Every second round is reversed, which cancels
// out a drift in the machine's speed.
func roundOrder(systems []string, round int) []string {
	order := slices.Clone(systems)
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}

// measureOnce runs an experiment on a new fleet.
func (p plan) measureOnce(ctx context.Context, launch launcher, entry string, e experiment, round int) ([]Figure, error) {
	var roundTrip time.Duration
	if e.delayed {
		roundTrip = p.options.RoundTrip
	}
	f, err := launch(ctx, entry, roundTrip)
	if err != nil {
		return nil, err
	}
	if p.profiles != "" {
		dir := filepath.Join(p.profiles, fileName(entry), fmt.Sprintf("%s-round%d", fileName(e.name), round+1))
		f.profiler = &profiler{dir: dir, trace: p.trace}
	}
	figures, err := e.run(ctx, f, p.options)
	return figures, errors.Join(err, f.close())
}

// write saves the results in a directory and prints the table.
func (r results) write(dir string, out io.Writer) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	table := r.table()
	fmt.Fprint(out, "\n", table)
	return errors.Join(
		r.save(filepath.Join(dir, resultsName)),
		os.WriteFile(filepath.Join(dir, "table.md"), []byte(table), 0o644),
		r.plot(filepath.Join(dir, "writes.svg")),
	)
}
