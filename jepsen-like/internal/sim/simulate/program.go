package simulate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/overlay"
	"example.com/gstate/jepsen-like/overlay/seeded"
)

// simPackage is the package whose tests perform the runs.
const simPackage = "example.com/gstate/jepsen-like/sim"

// Program is a compiled simulation. It is safe for concurrent use. Create one with Build.
type Program struct {
	// Path is the executable, and Dir the directory for its files.
	Path, Dir string
	// Repeats is set if runs are deterministic. Otherwise WhyNot gives the reason.
	Repeats bool
	WhyNot  error
	// Environment is the environment of the processes.
	Environment []string
	// Limit is the timeout of a run, in real time.
	Limit time.Duration
	// Traces, if not empty, is the directory that receives each run's trace.
	Traces string
	// Keep, if not empty, is the directory that receives the history and report of each failed
	// service run.
	Keep string
	// Extra are additional flags for all processes.
	Extra []string
	// runs numbers the runs' directories.
	runs *atomic.Int64
}

// Build compiles the simulation into dir, with the changes applied as an overlay.
// The directory must exist for as long as the program is used, and the working
// directory must be inside the repository. Build blocks until the go command exits or
// ctx is done. The error includes the compiler's output.
//
// If the runtime overlay does not support the toolchain, Build compiles without
// it and sets Program.WhyNot. Runs of such a program are not deterministic, and
// have no disk, file or clock faults.
func Build(ctx context.Context, dir string, changes ...overlay.Set) (Program, error) {
	return BuildAt(ctx, filepath.Join(dir, "sim.test"), dir, changes...)
}

// BuildAt is like [Build], but writes the binary to an absolute path. The go command does not link
// a binary again that is up to date.
func BuildAt(ctx context.Context, path, dir string, changes ...overlay.Set) (Program, error) {
	p := Program{Path: path, Dir: dir, Limit: time.Hour, runs: new(atomic.Int64)}
	changed, err := overlay.New(ctx, dir, append(slices.Clip(changes), overlay.Seeded(), overlay.Disks(), overlay.LocalClocks())...)
	if errors.Is(err, overlay.ErrAnchor) {
		p.WhyNot = err
		changed, err = overlay.New(ctx, dir, changes...)
	} else {
		p.Repeats, p.Environment, p.Extra = true, seeded.Environment(), []string{"-folder", "stores"}
	}
	if err == nil {
		err = changed.Go(ctx, "test", "-c", "-vet=off", "-o", p.Path, simPackage)
	}
	if err != nil {
		return Program{}, fmt.Errorf("building the simulation: %w", err)
	}
	return p, nil
}

// memoryLimit is the memory limit of a run. A run of ten minutes uses a tenth of it.
const memoryLimit = 4 << 30

// endGrace is how long a timed-out process may take to print its goroutines.
const endGrace = 5 * time.Second

// ErrTooLong is the reason why a run that exceeded its time limit was stopped.
var ErrTooLong = errors.New("the run timed out")

// Attempt is the result of one run.
type Attempt struct {
	swarm.Result
	// Took is the run's real time.
	Took time.Duration
}

// Run performs a run in its own process and waits for it. A crash is a result. An error means that
// the process could not be started or ctx is done.
func (p Program) Run(ctx context.Context, run swarm.Run) (Attempt, error) {
	dir := filepath.Join(p.Dir, fmt.Sprintf("run-%09d", p.runs.Add(1)))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return Attempt{}, err
	}
	defer os.RemoveAll(dir)
	began := time.Now()
	output, err := p.process(ctx, run, dir)
	took := time.Since(began)
	if ctx.Err() != nil {
		return Attempt{}, fmt.Errorf("seed %d: %w", run.Seed, context.Cause(ctx))
	}
	if err := errors.Join(p.keepTrace(run, dir), p.keepRecord(run, dir)); err != nil {
		return Attempt{}, fmt.Errorf("seed %d: saving the trace and record: %w", run.Seed, err)
	}
	result, readErr := swarm.Read(filepath.Join(dir, resultName))
	if readErr != nil && crash.Match(output) {
		// A bug in the library can panic during package initialization, before any result exists.
		result, readErr = swarm.Result{Run: run, Outcome: swarm.Begun}, nil
	}
	if readErr != nil {
		return Attempt{}, fmt.Errorf("seed %d: the run did not start: %w: %w\n%s", run.Seed, readErr, err, tail(output))
	}
	if result.Outcome == swarm.Begun {
		result.Outcome = swarm.Crash
		result.Rules = []string{crashRule(output, err)}
		result.Findings = []string{tail(output)}
	}
	return Attempt{Result: result, Took: took}, nil
}

// The files in a run's directory. recordName is a directory, which exists if the run failed.
const (
	resultName = "result.json"
	traceName  = "trace.log"
	recordName = "record"
)

// process runs the process and returns its output, with an error if it did not exit normally.
func (p Program) process(ctx context.Context, run swarm.Run, dir string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.Limit, ErrTooLong)
	defer cancel()
	command := exec.CommandContext(ctx, p.Path, p.arguments(run)...)
	command.Env, command.Dir = p.Environment, dir
	var output bytes.Buffer
	command.Stdout, command.Stderr = &output, &output
	// SIGQUIT makes a Go process print all its goroutines.
	command.Cancel = func() error {
		if command.Process.Signal(syscall.SIGQUIT) == nil {
			return nil
		}
		return command.Process.Kill()
	}
	command.WaitDelay = endGrace
	// The pipe closes when this process exits. Nothing is written to it.
	pipe, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	defer pipe.Close()
	err = command.Run()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return output.Bytes(), err
}

// keepTrace copies the run's trace to p.Traces. A run that did not start has none.
func (p Program) keepTrace(run swarm.Run, dir string) error {
	if p.Traces == "" {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(dir, traceName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(p.Traces, fmt.Sprintf("seed-%d.log", run.Seed)), text, 0o644)
}

// keepRecord copies a failed run's record to p.Keep. A shrunk run replaces the earlier record.
func (p Program) keepRecord(run swarm.Run, dir string) error {
	record := filepath.Join(dir, recordName)
	if _, err := os.Stat(record); p.Keep == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	kept := filepath.Join(p.Keep, fmt.Sprintf("seed-%d", run.Seed))
	if err := os.RemoveAll(kept); err != nil {
		return err
	}
	return os.CopyFS(kept, os.DirFS(record))
}

// arguments returns the command line of a run. It must not vary, because the memory layout of its
// strings affects determinism.
func (p Program) arguments(run swarm.Run) []string {
	args := []string{
		"-test.run", "^TestSimulate$", "-test.timeout", "0", "-seeds", "1", "-first", strconv.FormatUint(run.Seed, 10),
		"-result", resultName, "-record", recordName, "-attached", "..", "-memory", strconv.FormatInt(memoryLimit, 10),
	}
	if p.Traces != "" {
		args = append(args, "-trace", traceName)
	}
	return slices.Concat(args, p.Extra, run.Args())
}

// crash matches the first line of a Go crash.
var crash = regexp.MustCompile(`(?m)^(panic|fatal error|runtime): ([^\n:0-9]*)`)

// crashRule summarizes how a process ended, so that similar crashes have the same rule.
func crashRule(output []byte, ended error) string {
	if errors.Is(ended, ErrTooLong) {
		return ErrTooLong.Error()
	}
	if said := crash.FindSubmatch(output); said != nil {
		return fmt.Sprintf("%s: %s", said[1], bytes.TrimSpace(said[2]))
	}
	if ended != nil {
		return ended.Error()
	}
	return "the process exited without a result"
}

// tail returns about a screen of output, from the crash on or else from the end.
func tail(output []byte) string {
	const most = 4000
	if at := crash.FindIndex(output); at != nil {
		return string(output[at[0]:min(len(output), at[0]+most)])
	}
	return string(output[max(0, len(output)-most):])
}
