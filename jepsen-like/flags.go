package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/faults/network"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
)

// maxDrawnSeed keeps random seeds short enough to type.
const maxDrawnSeed = 1_000_000

// options holds the flags of a run on real processes. parse describes each field.
type options struct {
	harness.Config
	Nodes, Mirrors     int
	Network            string
	Storage            string
	Dir                string
	Other, OtherCommit string
	Keep               bool
}

// defaults returns the default options. Three faults in four are kills, because a paused node keeps
// its state and has less to get wrong.
func defaults() options {
	return options{
		Time:      time.Minute,
		Calm:      4 * time.Second,
		Seed:      1 + rand.Uint64N(maxDrawnSeed),
		Clients:   8,
		Rate:      harness.DefaultRate,
		General:   harness.DefaultGeneral,
		Workloads: []string{workload.Every},
		Nemeses:   []string{"kill", "kill", "kill", "pause"},
		Period:    time.Second,
		Nodes:     3,
		Network:   network.Auto,
		Storage:   "bolt",
	}
}

const runUsage = `Usage:
  jepsen-like [flags]            run a cluster of real processes under faults
  jepsen-like simulate [flags]   run simulated clusters in virtual time
  jepsen-like check DIR...       check kept runs again and rewrite their reports
  jepsen-like mutants [flags]    inject known bugs and check that they are found
  jepsen-like overload [flags]   send expensive requests to nodes with a memory limit
  jepsen-like run-queue [flags]  measure processes whose run queues are full

Exit status: 0 pass, 1 violation, 2 inconclusive, 3 harness error.
The manual is jepsen-like/README.md.
`

func newFlags(name string, out io.Writer) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.SetOutput(out)
	return flags
}

// problems collects the errors of a command line, so that all are reported at once.
type problems []error

func (p *problems) addIf(invalid bool, format string, args ...any) {
	if invalid {
		*p = append(*p, fmt.Errorf(format, args...))
	}
}

// checkFlags prints and returns the problems of parsed flags. It rejects any other argument.
func checkFlags(flags *flag.FlagSet, validate func(*problems)) error {
	var p problems
	p.addIf(flags.NArg() > 0, "unexpected argument %q", flags.Arg(0))
	validate(&p)
	err := errors.Join(p...)
	if err != nil {
		fmt.Fprintf(flags.Output(), "%s: %v\n", flags.Name(), err)
	}
	return err
}

// usage returns a flag.FlagSet.Usage that prints text before the flags.
func usage(flags *flag.FlagSet, text string) func() {
	return func() {
		fmt.Fprint(flags.Output(), text, "\nFlags:\n")
		flags.PrintDefaults()
	}
}

// parse parses the command line, and prints errors or the help to out. After the help it returns
// flag.ErrHelp.
func parse(args []string, out io.Writer) (options, error) {
	c := defaults()
	flags := newFlags("jepsen-like", out)
	flags.Usage = usage(flags, runUsage)
	flags.DurationVar(&c.Time, "time", c.Time, "maximum duration of the fault phase")
	flags.DurationVar(&c.Calm, "calm", c.Calm, "how long clients continue after the last fault; some checkers need at least the default")
	flags.DurationVar(&c.Period, "period", c.Period, "interval between faults; use 2s for faults that stop all nodes at once")
	flags.Uint64Var(&c.Seed, "seed", c.Seed, "seed of the operations and faults; random unless given")
	flags.IntVar(&c.Nodes, "nodes", c.Nodes, "number of nodes, 3 to 7")
	flags.IntVar(&c.Mirrors, "mirrors", c.Mirrors, "number of mirrors, which get clients and are restarted throughout")
	flags.StringVar(&c.Network, "network", c.Network, "how nodes are connected: auto, namespaces (needs root), proxies or plain")
	flags.StringVar(&c.Storage, "storage", c.Storage, "log store of the nodes: bolt or wal")
	flags.IntVar(&c.Clients, "clients", c.Clients, "number of clients, spread over the nodes")
	flags.Int64Var(&c.Writes, "writes", c.Writes, "end the fault phase after this many writes (0: after -time)")
	flags.IntVar(&c.General, "general", c.General, "steps per second of the general workload, which runs beside the others (0: off)")
	flags.StringVar(&c.Dir, "dir", c.Dir, "parent `directory` of the run directory (default: the temporary directory)")
	flags.BoolVar(&c.Keep, "keep", c.Keep, "keep the run directory even if the run passes")
	flags.StringVar(&c.Other, "other", c.Other, "start the nodes from this `binary` of an older release, for -nemesis upgrade")
	flags.StringVar(&c.OtherCommit, "other-commit", c.OtherCommit, "like -other, but build the binary from this `commit`; .ci/releases lists the releases")
	loads := flags.String("workload", strings.Join(c.Workloads, ","), "comma-separated workloads, or all")
	names := flags.String("nemesis", strings.Join(c.Nemeses, ","), "comma-separated faults, or all; repeat a name to make it more frequent")
	if err := flags.Parse(args); err != nil {
		return options{}, err
	}
	c.Workloads = strings.Split(*loads, ",")
	c.Nemeses = strings.Split(*names, ",")
	c.Command = command(flags)
	return c, checkFlags(flags, c.validate)
}

// command returns the command line that repeats the run: the given flags and the seed, which may be
// random.
func command(flags *flag.FlagSet) string {
	line := []string{"go -C jepsen-like run . -keep"}
	flags.Visit(func(f *flag.Flag) {
		if !slices.Contains([]string{"seed", "dir", "keep"}, f.Name) {
			line = append(line, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return strings.Join(append(line, fmt.Sprintf("-seed=%s", flags.Lookup("seed").Value)), " ")
}

const (
	minPeriod  = 100 * time.Millisecond // the shortest time in which a node can stop and restart
	maxNodes   = 7                      // as many as one machine can run
	maxClients = 1000                   // far more than one machine can serve at the rate of a run
)

// validate adds every invalid flag to p. Whether this machine supports a fault is checked
// later.
func (c options) validate(p *problems) {
	p.addIf(c.Nodes < 3 || c.Nodes > maxNodes, "-nodes is %d, want 3 to %d", c.Nodes, maxNodes)
	p.addIf(c.Mirrors < 0 || c.Mirrors > swarm.MaxMirrors, "-mirrors is %d, want 0 to %d", c.Mirrors, swarm.MaxMirrors)
	p.addIf(c.Clients < c.Nodes || c.Clients > maxClients, "-clients is %d, want %d (one per node) to %d", c.Clients, c.Nodes, maxClients)
	p.addIf(!slices.Contains(network.Ways(), c.Network), "-network is %q, want one of %s", c.Network, strings.Join(network.Ways(), ", "))
	p.addIf(c.Storage != "bolt" && c.Storage != "wal", "-storage is %q, want bolt or wal", c.Storage)
	_, err := workload.Choose(workload.All(nil), c.Workloads)
	p.addIf(err != nil, "-workload: %w", err)
	err = nemesis.Know(faultsOf(new(nodes.Cluster), nil, ""), c.Nemeses)
	p.addIf(err != nil, "-nemesis: %w", err)
	p.addIf(c.Period < minPeriod, "-period is %v, want at least %v", c.Period, minPeriod)
	p.addIf(c.Time < c.Period, "-time is %v, want at least one -period (%v)", c.Time, c.Period)
	_, err = exec.LookPath(c.Other)
	p.addIf(c.Other != "" && err != nil, "-other: %w", err)
	p.addIf(c.Other != "" && c.OtherCommit != "", "-other and -other-commit exclude each other")
	p.addIf(c.Calm < 0, "-calm is %v, want 0 or more", c.Calm)
	p.addIf(c.Writes < 0, "-writes is %d, want 0 or more", c.Writes)
}

// makeDir creates the directory that the flag name gives, with its parents. An empty dir means
// that the flag is not set.
func makeDir(name, dir string) error {
	if dir == "" {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("-%s: %w", name, err)
	}
	return nil
}
