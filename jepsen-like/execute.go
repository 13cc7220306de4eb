package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/fault"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/report"
	"example.com/gstate/jepsen-like/internal/run/scratch"
	"example.com/gstate/jepsen-like/overlay"
)

// errNotStarted is matched by the error of a run that produced nothing worth keeping.
var errNotStarted = errors.New("the run could not start")

// execute performs one run on real processes. It keeps the run directory and prints its path if the
// run started and did not pass, or if config.Keep is set. An interrupted run counts as not started.
// No process outlives the harness, and the directory is removed if the harness is killed.
func execute(ctx context.Context, config options, out io.Writer) (v harness.Verdict, err error) {
	if err := makeDir("dir", config.Dir); err != nil {
		return harness.Verdict{}, fmt.Errorf("%w: cannot create the run directory: %w", errNotStarted, err)
	}
	runDir, err := scratch.Make(config.Dir, fmt.Sprintf("jepsen-like-%d-", config.Seed))
	if err != nil {
		return harness.Verdict{}, fmt.Errorf("%w: cannot create the run directory in -dir: %w", errNotStarted, err)
	}
	defer func() {
		passed := err == nil && v.Outcome() == harness.Pass
		nothing := errors.Is(err, errNotStarted) || err != nil && ctx.Err() != nil
		if config.Keep || !passed && !nothing {
			fmt.Fprintln(out, keptFiles(err), runDir.Path())
			err = errors.Join(err, runDir.Keep())
		} else {
			err = errors.Join(err, runDir.Remove())
		}
	}()
	if config.OtherCommit != "" {
		if config.Other, err = nodes.BuildCommit(ctx, runDir.Path(), config.OtherCommit); err != nil {
			return harness.Verdict{}, fmt.Errorf("%w: -other-commit: %w", errNotStarted, err)
		}
	}
	var changes []overlay.Set
	if slices.Contains(config.Nemeses, runqueue.FaultName) {
		changes = append(changes, fault.Overlay())
	}
	program, err := nodes.Build(ctx, runDir.Path(), changes...)
	if err != nil {
		return harness.Verdict{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	return onProcesses(ctx, config, program, runDir.Path(), out)
}

// keptFiles describes the run directory of a run that ended with err.
func keptFiles(err error) string {
	if err != nil {
		return "history, data and logs:"
	}
	return "report, history, data and logs:"
}

// onProcesses performs a run with a node binary that is already built.
func onProcesses(ctx context.Context, config options, program nodes.Program, dir string, out io.Writer) (v harness.Verdict, err error) {
	file, err := os.Create(filepath.Join(dir, harness.HistoryFile))
	if err != nil {
		return harness.Verdict{}, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	processes, err := nodes.New(nodes.Config{
		Program: program, Former: config.Other, Dir: dir, Count: config.Nodes, Spares: spares, Mirrors: config.Mirrors,
		Network: config.Network, Storage: config.Storage, Seed: config.Seed, Disks: true,
		PipeLogs: slices.ContainsFunc(config.Nemeses, nemesis.IsOfHost),
	})
	if err != nil {
		return harness.Verdict{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	defer func() { err = errors.Join(err, processes.Close()) }()
	fmt.Fprintln(out, "network:", processes.Connected())
	transport := client.Transport()
	transport.DialContext = processes.Network().Dial(transport.DialContext)
	defer transport.CloseIdleConnections()
	h, err := harness.New(config.Config, processes, faultsOf(processes, client.New(processes.Addresses(), transport), dir), transport, file, out)
	if err != nil {
		return harness.Verdict{}, fmt.Errorf("%w: %w", errNotStarted, err)
	}
	if v, err = h.Run(ctx); err != nil {
		return harness.Verdict{}, err
	}
	record := h.Record()
	if record.Versions, err = nodes.Versions(ctx, program.Path); err != nil {
		return harness.Verdict{}, err
	}
	if err := record.Save(dir); err != nil {
		return harness.Verdict{}, err
	}
	return v, report.Write(dir, record, v)
}

// spares counts the two nodes that the growth fault adds, and the victim of read errors.
const spares = 3

// members combines the processes with the client that changes their membership.
type members struct {
	*nodes.Cluster
	*client.Operator
}

// Spares implements nemesis.Members.
func (m members) Spares() []string { return m.Cluster.Spares()[:spares-1] }

// Victim implements nemesis.OpenFiles.
func (m members) Victim() string { return m.Cluster.Spares()[spares-1] }

// faultsOf returns every fault of real processes. c sends the membership changes, and dir is the run directory.
func faultsOf(processes *nodes.Cluster, c *client.Client, dir string) []nemesis.Nemesis {
	changing := members{processes, c.Operator(processes.IDs())}
	links := processes.ZonedLinks()
	return slices.Concat(nemesis.OfNodes(processes), []nemesis.Nemesis{nemesis.NewLoneRestart(processes)},
		nemesis.OfServices(processes), nemesis.OfFiles(processes), nemesis.OfDisks(processes),
		nemesis.OfReleases(processes), nemesis.OfMembers(changing), nemesis.OfOpenFiles(changing), nemesis.OfClocks(processes), nemesis.OfNetwork(links),
		nemesis.OfMirrors(processes, links), nemesis.OfHosts(processes), []nemesis.Nemesis{fault.New(dir, processes.IDs())})
}
