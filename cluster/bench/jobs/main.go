// Jobs compares the queues of package recipe with River on PostgreSQL. It is a separate module, so
// services that embed gstate do not depend on River. The script beside it starts a temporary
// PostgreSQL server and passes its flags on:
//
//	./run
//	./run -workers 300 -rounds 1
//	go run . -systems take -workers 30 -cpuprofile cpu.prof    # needs no PostgreSQL
//
// # Method
//
// Each system has three instances in this process, among which the workers are divided evenly. For
// gstate they are three members with TCP between them. For River they are three clients of one
// PostgreSQL server with its default settings. Both use fsync. Jobs do nothing.
//
// The rate is that at which workers start the jobs of a backlog, from the first start to the last. The
// delay is the time from calling put until one of 30 idle workers starts the job, for 200 jobs that are
// put 10 ms apart. A measurement is invalid unless every job starts once and is then recorded as done.
//
// Every measurement starts with an empty system. Each round measures the systems in turn, and the next
// round reverses their order. The results are medians over the rounds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "jobs:", err)
		os.Exit(1)
	}
}

// plan describes a run.
type plan struct {
	systems []string
	workers []int
	// backlog is the number of jobs for a rate, or 0 to derive it from the number of workers.
	backlog, rounds, delays int
	postgres, profile       string
}

// openers maps the names of -systems to their constructors.
var openers = map[string]func(ctx context.Context, p plan) (system, error){
	"work": openWork, "take": openTake, reference: openRiver,
}

// reference is the system with which the others are compared.
const reference = "river"

func parse(args []string, out io.Writer) (p plan, err error) {
	flags := flag.NewFlagSet("jobs", flag.ContinueOnError)
	flags.SetOutput(out)
	systems := flags.String("systems", "work,take,river", "systems to measure: work (Jobs.Work), take (Queue.Take with Task.Ack) and river")
	workers := flags.String("workers", "3,30,300", "numbers of workers, each a multiple of 3")
	flags.IntVar(&p.rounds, "rounds", 3, "number of measurements of each system")
	flags.IntVar(&p.backlog, "jobs", 0, "number of jobs for each rate (default 500 per worker, from 3,000 to 30,000)")
	flags.IntVar(&p.delays, "delays", 200, "number of jobs for the delay from put to start; 0 skips that measurement")
	flags.StringVar(&p.postgres, "postgres", "", "URL of a PostgreSQL database for River, whose jobs are deleted")
	flags.StringVar(&p.profile, "cpuprofile", "", "file for a CPU profile of the whole run")
	if err := flags.Parse(args); err != nil {
		return p, err
	}
	if flags.NArg() > 0 {
		return p, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if p.rounds < 1 || p.backlog < 0 || p.backlog == 1 || p.delays < 0 {
		return p, errors.New("-rounds must be positive, -jobs at least 2, and -delays not negative")
	}
	p.systems = strings.Split(*systems, ",")
	for _, name := range p.systems {
		if openers[name] == nil {
			return p, fmt.Errorf("-systems: unknown system %q", name)
		}
	}
	if p.postgres == "" && slices.Contains(p.systems, reference) {
		return p, errors.New("river needs -postgres: use ./run, which starts a server")
	}
	for text := range strings.SplitSeq(*workers, ",") {
		count, err := strconv.Atoi(text)
		if err != nil || count < 1 || count%instances != 0 {
			return p, fmt.Errorf("-workers: %q is not a positive multiple of %d", text, instances)
		}
		p.workers = append(p.workers, count)
	}
	return p, nil
}

// run executes the command line.
func run(ctx context.Context, args []string, out io.Writer) error {
	p, err := parse(args, out)
	if err != nil {
		return err
	}
	if p.profile != "" {
		file, err := os.Create(p.profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	var all results
	order := slices.Clone(p.systems)
	for round := range p.rounds {
		for _, measure := range p.measurements() {
			for _, name := range order {
				s, err := openers[name](ctx, p)
				if err != nil {
					return fmt.Errorf("starting %s: %w", name, err)
				}
				figures, err := measure(ctx, s)
				if err := errors.Join(err, s.close()); err != nil {
					return fmt.Errorf("round %d of %s: %w", round+1, name, err)
				}
				for _, f := range figures {
					fmt.Fprintf(out, "round %d, %s, %s: %s\n", round+1, name, f.name, cell(f.value))
					all.add(name, f)
				}
			}
		}
		slices.Reverse(order) // cancels out a drift in the machine's speed
	}
	_, err = fmt.Fprint(out, "\n", all.table(p.systems))
	return err
}

// results holds every measurement, in the order of the figures.
type results []series

// series maps each system to its values of one figure, one per round.
type series struct {
	name   string
	values map[string][]float64
}

func (r *results) add(system string, f figure) {
	at := slices.IndexFunc(*r, func(s series) bool { return s.name == f.name })
	if at < 0 {
		at, *r = len(*r), append(*r, series{f.name, map[string][]float64{}})
	}
	(*r)[at].values[system] = append((*r)[at].values[system], f.value)
}

// table returns a Markdown table of the medians, with each one's ratio to that of River.
func (r results) table(systems []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| | %s |\n|---|%s\n", strings.Join(systems, " | "), strings.Repeat("---|", len(systems)))
	for _, s := range r {
		fmt.Fprintf(&b, "| %s |", s.name)
		for _, system := range systems {
			value := median(s.values[system])
			fmt.Fprint(&b, " ", cell(value))
			if other := s.values[reference]; system != reference && len(other) > 0 {
				fmt.Fprintf(&b, " (%.2fx)", value/median(other))
			}
			fmt.Fprint(&b, " |")
		}
		fmt.Fprintln(&b)
	}
	return b.String()
}

func median(values []float64) float64 {
	values = slices.Sorted(slices.Values(values))
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func cell(value float64) string {
	if value >= 100 {
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%.3g", value)
}
