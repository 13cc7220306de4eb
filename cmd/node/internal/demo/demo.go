// Package demo implements the demo command. It starts three nodes as child processes,
// runs scenarios that check the guarantees, and serves a web UI that injects faults.
package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
)

const (
	// defaultWriting makes the whole demo last 15 to 20 s. The leader stays down long enough to
	// show the other nodes making progress.
	defaultWriting = 12 * time.Second

	// minWriting allows for one election while the leader is down. A slower election lengthens the
	// demo but does not fail it.
	minWriting = 3 * time.Second
)

var (
	errCheckFailed = errors.New("the demo found a violated guarantee")
	errUnfinished  = errors.New("the demo could not finish")
)

type demo struct {
	// writing is the duration of the leader crash scenario.
	writing time.Duration
	keep    bool
	// dir is the directory for data and logs. If empty, a temporary directory is used.
	dir string
}

// NewCommand returns the demo command.
func NewCommand() *cobra.Command {
	var flags demo
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a three-node cluster and crash its leader",
		Long: `demo starts three nodes on this machine, each in its own process with its own
data directory and ports. One node writes while another watches, a stale
update is rejected, and the leader is killed under load. The demo exits with
status 0 only if no acknowledged write was lost, no rejected write was
applied, and all three trees are equal. It prints times without judging them,
and gives up after ` + stallTimeout.String() + ` without progress.

With --keep, the nodes keep running afterwards. Try the other commands on
them, or open the web UI to kill, pause and disconnect nodes.`,
		Example: `  node demo
  node demo --for 1m
  node demo --keep --data ./demo`,
		Args: cli.Arguments(),
	}
	cmd.Flags().DurationVar(&flags.writing, "for", defaultWriting,
		"duration of the leader crash scenario, at least "+minWriting.String())
	cmd.Flags().BoolVar(&flags.keep, "keep", false, "keep the nodes running until interrupted")
	cmd.Flags().StringVar(&flags.dir, "data", "",
		"`directory` for the nodes' data and logs (default: a temporary directory)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if flags.writing < minWriting {
			return cli.Usagef(cmd, "--for %v: want %v or more", flags.writing, minWriting)
		}
		return flags.run(cmd)
	}
	return cmd
}

// run runs the demo and stops all its processes. A temporary directory is kept only after a
// failure, for its logs. SIGPIPE (as in "demo | head") counts as an interrupt, because its default
// action would leave the directory behind.
func (d *demo) run(cmd *cobra.Command) error {
	ctx, release := signal.NotifyContext(cmd.Context(), syscall.SIGPIPE)
	defer release()
	dir, remove, err := d.makeDir()
	if err != nil {
		return fmt.Errorf("creating the demo's directory: %w", err)
	}
	s := &demoCluster{out: cmd.OutOrStdout(), dir: dir, program: cli.Invocation(os.Args[0], cmd.Root().Name())}
	if err = d.runScenarios(ctx, s); err == nil && d.keep && ctx.Err() == nil {
		// From here on a closed browser connection can also raise SIGPIPE, which must not stop the demo. The
		// signal stays handled, because the nodes that the UI starts would inherit an ignored one.
		ctx = cmd.Context()
		err = s.serveUntilDone(ctx)
	}
	err = s.outcome(err)
	s.stop()
	switch {
	case err == nil:
		return remove()
	case ctx.Err() != nil && !errors.Is(err, errCheckFailed):
		return errors.Join(errors.New("the demo was interrupted"), remove())
	}
	return &cli.HintedError{Err: err, Hint: "see the logs in " + filepath.Join(dir, "*.log")}
}

// outcome returns the demo's error, given the error that ended the scenarios, if any. Only a failed
// check is a violation.
func (s *demoCluster) outcome(err error) error {
	if err != nil {
		err = fmt.Errorf("%w: %w", errUnfinished, err)
	}
	if s.failedChecks > 0 {
		return errors.Join(fmt.Errorf("%w: %d of the checks above failed", errCheckFailed, s.failedChecks), err)
	}
	return err
}

// makeDir creates the demo's directory and returns a function that removes it if it is temporary. A
// directory named by the user must be empty, because the data of an earlier demo refers to
// different peer addresses.
func (d *demo) makeDir() (dir string, remove func() error, err error) {
	if d.dir == "" {
		dir, err = os.MkdirTemp("", "gstate-demo-")
		return dir, func() error { return os.RemoveAll(dir) }, err
	}
	if err := os.MkdirAll(d.dir, 0o755); err != nil {
		return "", nil, err
	}
	entries, err := os.ReadDir(d.dir)
	if err == nil && len(entries) > 0 {
		err = &cli.HintedError{Err: fmt.Errorf("%s is not empty", d.dir), Hint: "set --data to a new or empty directory"}
	}
	return d.dir, func() error { return nil }, err
}

// runScenarios runs all scenarios. A scenario error aborts the demo. Failed checks are only counted.
func (d *demo) runScenarios(ctx context.Context, s *demoCluster) error {
	s.printf("gstate: three nodes share one state tree. Everything below runs in " +
		"real processes that communicate over TCP and store their data on disk.")
	for _, scenario := range []func(context.Context) error{s.bootstrap, s.sample, s.staleUpdate} {
		if err := scenario(ctx); err != nil {
			return err
		}
	}
	writes := new(writeRecorder)
	if err := s.crash(ctx, d.writing, writes); err != nil {
		return err
	}
	if err := s.summarize(ctx, writes); err != nil {
		return err
	}
	if s.failedChecks == 0 {
		fmt.Fprintln(s.out)
		s.printf("All checks passed: no acknowledged write was lost, no rejected write was applied, and the nodes agree.")
		if !d.keep {
			s.printf("To keep the cluster running and try it yourself: %s demo --keep", s.program)
		}
	}
	return nil
}

// serveUntilDone keeps the nodes running until ctx is done, and serves a web UI that shows them and
// injects faults.
func (s *demoCluster) serveUntilDone(ctx context.Context) error {
	ui, err := s.openUI()
	if err != nil {
		return fmt.Errorf("starting the demo's web UI: %w", err)
	}
	defer ui.close()
	var bases []string
	for _, i := range s.nodes {
		bases = append(bases, strings.TrimPrefix(i.base, "http://"))
	}
	s.title("The nodes keep running until you press Ctrl-C. Try:")
	s.printf("%s in a browser: the web UI, with buttons to kill, pause and disconnect nodes", ui.url)
	// These lines are not wrapped, so that they can be pasted into a shell.
	fmt.Fprintf(s.out, "   export GSTATE_ADDR=%s\n", strings.Join(bases, ","))
	for _, command := range []string{"status", "top", "tree items", "watch --query 'items[] $key'"} {
		fmt.Fprintf(s.out, "   %s %s\n", s.program, command)
	}
	<-ctx.Done()
	fmt.Fprintln(s.out)
	s.printf("Shutting down the nodes.")
	return nil
}
