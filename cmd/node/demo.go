package main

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
)

const (
	// defaultWriting makes the whole demo last 15 to 20 s: the leader is down
	// long enough to see the others go on.
	defaultWriting = 12 * time.Second

	// minWriting leaves time for one election while the leader is down. A
	// slower one makes the demo longer and not fail.
	minWriting = 3 * time.Second
)

var (
	// errNotHeld is the end of a demo in which a check did not hold.
	errNotHeld = errors.New("the demo found a violated guarantee")

	// errInterrupted is the end of a demo that could not show everything.
	errInterrupted = errors.New("the demo was interrupted")
)

// demo are the flags of the demo.
type demo struct {
	// writing is how long the scene with the crash writes.
	writing time.Duration
	// keep leaves the members running after the last scene.
	keep bool
	// dir is the folder for data and logs; empty means one of the demo's own.
	dir string
}

// newDemoCommand returns the command that shows it all.
func newDemoCommand() *cobra.Command {
	var flags demo
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a three-node cluster and crash its leader",
		Long: `demo starts three nodes on this machine, each in its own process with its own
data directory and ports. One node writes while another watches, a stale
update is rejected, and the leader is killed under load. The demo exits with
status 0 only if no acknowledged write was lost, no rejected write was
applied, and all three trees are equal.

With --keep, the nodes keep running afterwards. Try the other commands on
them, or open the web UI to kill, pause and disconnect nodes.`,
		Example: `  node demo
  node demo --for 1m
  node demo --keep --data ./demo`,
		Args: arguments(),
	}
	cmd.Flags().DurationVar(&flags.writing, "for", defaultWriting,
		"duration of the leader crash scenario, at least "+minWriting.String())
	cmd.Flags().BoolVar(&flags.keep, "keep", false, "keep the nodes running until interrupted")
	cmd.Flags().StringVar(&flags.dir, "data", "",
		"`directory` for the nodes' data and logs (default: a temporary directory)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if flags.writing < minWriting {
			return usagef(cmd, "--for %v: want %v or more", flags.writing, minWriting)
		}
		return flags.run(cmd)
	}
	return cmd
}

// run plays the demo in its folder, and ends all its processes. A folder of the
// demo's own stays only when something was wrong, for its logs. When nobody
// reads what it tells any more (demo | head), that is an interruption: the
// signal would otherwise end the process with its folder left behind.
func (d *demo) run(cmd *cobra.Command) error {
	ctx, release := signal.NotifyContext(cmd.Context(), syscall.SIGPIPE)
	defer release()
	dir, remove, err := d.folder()
	if err != nil {
		return fmt.Errorf("creating the demo's directory: %w", err)
	}
	s := &stage{out: cmd.OutOrStdout(), dir: dir, program: typed(os.Args[0], cmd.Root().Name())}
	err = d.play(ctx, s)
	s.stop()
	switch {
	case err == nil:
		return remove()
	case ctx.Err() != nil && !errors.Is(err, errNotHeld):
		return errors.Join(errInterrupted, remove())
	}
	return &hintedError{err: err, hint: "see the logs in " + filepath.Join(dir, "*.log")}
}

// folder makes the folder for the demo, and returns what removes it again, if
// it may be removed. A folder that the user names must be empty: members of an
// earlier demo have other addresses, and would not find each other.
func (d *demo) folder() (dir string, remove func() error, err error) {
	if d.dir == "" {
		dir, err = os.MkdirTemp("", "gstate-demo-")
		return dir, func() error { return os.RemoveAll(dir) }, err
	}
	if err := os.MkdirAll(d.dir, 0o755); err != nil {
		return "", nil, err
	}
	entries, err := os.ReadDir(d.dir)
	if err == nil && len(entries) > 0 {
		err = &hintedError{err: fmt.Errorf("%s is not empty", d.dir), hint: "set --data to a new or empty directory"}
	}
	return d.dir, func() error { return nil }, err
}

// play shows all scenes and, if asked to, leaves the stage open until ctx ends.
// A scene that cannot go on ends the demo with its error; checks that do not
// hold are counted, and end it with errNotHeld after the last scene.
func (d *demo) play(ctx context.Context, s *stage) error {
	s.say("gstate: three nodes share one state tree. Everything below runs in " +
		"real processes that communicate over TCP and store their data on disk.")
	if err := s.form(ctx); err != nil {
		return err
	}
	if err := s.sample(ctx); err != nil {
		return err
	}
	if err := s.staleUpdate(ctx); err != nil {
		return err
	}
	writes := newLedger()
	if err := s.crash(ctx, d.writing, writes); err != nil {
		return err
	}
	if err := s.summarize(ctx, writes); err != nil {
		return err
	}
	s.close(d.keep)
	if d.keep {
		if err := s.stayOpen(ctx); err != nil {
			return err
		}
	}
	if s.broken > 0 {
		return fmt.Errorf("%w: %d of the checks above failed", errNotHeld, s.broken)
	}
	return nil
}

// close tells what the demo has shown, unless the error will say otherwise, and
// what to try next, unless that follows.
func (s *stage) close(kept bool) {
	if s.broken > 0 {
		return
	}
	fmt.Fprintln(s.out)
	s.say("All checks passed: no acknowledged write was lost, no rejected write was applied, and the nodes agree.")
	if !kept {
		s.say("To keep the cluster running and try it yourself: %s demo --keep", s.program)
	}
}

// stayOpen leaves the members running until ctx ends, with a page that shows them and
// does things to them.
func (s *stage) stayOpen(ctx context.Context) error {
	// From here on it is also the end of a browser's connection, which is no reason to stop.
	signal.Ignore(syscall.SIGPIPE)
	theatre, err := s.openTheatre()
	if err != nil {
		return fmt.Errorf("starting the demo's web UI: %w", err)
	}
	defer theatre.close()
	var bases []string
	for _, i := range s.instances {
		bases = append(bases, strings.TrimPrefix(i.base, "http://"))
	}
	s.title("The nodes keep running until you press Ctrl-C. Try:")
	s.say("%s in a browser: the web UI, with buttons to kill, pause and disconnect nodes", theatre.url)
	// What is copied into a shell must stay on its line, however long that is.
	fmt.Fprintf(s.out, "   export GSTATE_ADDR=%s\n", strings.Join(bases, ","))
	for _, command := range []string{"status", "top", "tree items", "watch --query 'items[] $key'"} {
		fmt.Fprintf(s.out, "   %s %s\n", s.program, command)
	}
	<-ctx.Done()
	fmt.Fprintln(s.out)
	s.say("Shutting down the nodes.")
	return nil
}
