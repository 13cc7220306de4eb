// Package lock implements the lock command, which runs a child process while it holds a
// lock in the cluster. Package client acquires the lock, and entry.go refreshes
// it. The other files ensure that no process outlives the lock.
package lock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/term"
)

// Environment variables that identify the lock to COMMAND.
const (
	lockPathVariable  = cli.EnvironmentPrefix + "LOCK_PATH"
	lockTokenVariable = cli.EnvironmentPrefix + "LOCK_TOKEN"
)

type lockFlags struct {
	cli.ClientFlags
	ttl time.Duration
	// wait is the longest time to wait for the lock. It applies only if the flag is given.
	wait time.Duration
}

// NewCommand returns the lock command.
func NewCommand() *cobra.Command {
	var flags lockFlags
	cmd := &cobra.Command{
		Use:   "lock [flags] PATH -- COMMAND [ARGS...]",
		Short: "Run a command while holding a lock",
		Long: `lock acquires the lock at PATH, runs COMMAND, and releases the lock when
COMMAND exits. Waiters acquire the lock in order of arrival. It is the same
lock as a recipe.Mutex at that path. If PATH holds permanent data or is that
of another kind of recipe, lock exits with status 8. Locks may nest: db and
db.users are independent.

Keep the lock outside the data that it guards: lock orders.x at
locks.orders.x. While a lock within an item is in use, that item cannot be
overwritten, and removing it breaks the lock.

A lock prevents overlapping runs, but not repeated ones. Even with --wait 0, a
host that starts after a short job has ended runs that job again. To run a job
on only one host each day, insert a key with the date, as in the last example.

COMMAND gets GSTATE_LOCK_PATH and the fencing token GSTATE_LOCK_TOKEN in its
environment. A write with --if-held "$GSTATE_LOCK_PATH:$GSTATE_LOCK_TOKEN" is
rejected once another process holds the lock, however late the write arrives.
The token increases with each holder. To protect an external store, make it
reject any token lower than the highest it has seen.

The queue entry is a lease that is refreshed three times per --ttl. If this
process dies, the next waiter acquires the lock after about one TTL. If the
lease cannot be refreshed, COMMAND gets SIGTERM at 80% of the TTL and SIGKILL
at 95%, before another process can acquire the lock.

COMMAND inherits standard input and output. It runs in its own process group,
which receives forwarded signals. In the foreground of a terminal, COMMAND
stays in the current process group instead, so that it can use the terminal
and receives Ctrl-C directly.

On Linux, every process that COMMAND starts, including daemons, is stopped
when COMMAND exits, the lock is lost or this process is killed. Those that
outlive COMMAND get SIGTERM, and SIGKILL after 5 s, before the lock is
released. Other Unix systems stop only COMMAND's own group. Windows stops only
COMMAND, without a grace period. Outside Linux, nothing is stopped if this
process is killed, or while it is paused.

lock cannot stop another user's processes, or work that COMMAND has handed to
a service such as systemd or Docker. If both lock and its helper process
lock-supervisor are killed, COMMAND stops but its descendants keep running.
The lock is not reentrant.

Exit status: that of COMMAND, or 128+n if signal n terminated it, or:

  124  the lock was not acquired within --wait
  125  the lock was lost before COMMAND exited
  126  COMMAND cannot be run
  127  COMMAND was not found

If another error prevents COMMAND from starting, the program's usual exit
statuses apply.`,
		Example: `  node lock locks.migration -- ./migrate.sh --full
  node lock locks.sync --wait 0 -- ./sync.sh  # skip it while another runs
  node lock locks.deploy --ttl 30s --wait 10m -- sh -c '
    node set deploy.state "\"running\"" \
      --if-held "$GSTATE_LOCK_PATH:$GSTATE_LOCK_TOKEN"'

  # once a day: insert exits with status 4 on all hosts but the first
  node insert "runs.nightly.$(date -u +%F)" true --ttl 48h && ./nightly.sh`,
		Args: flags.WithPath(lockArguments),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return cli.CompleteFile(cmd, args, typed) // for COMMAND
			}
			return flags.CompletePath(cmd, args, typed)
		},
		DisableFlagsInUseLine: true,
	}
	cmd.Flags().DurationVar(&flags.ttl, "ttl", recipe.DefaultTTL, "lease duration: how long the lock stays held if this process dies; at least 1s")
	cmd.Flags().DurationVar(&flags.wait, "wait", 0,
		"maximum time to wait for the lock; 0 does not wait (default: no limit)")
	flags.RegisterConnection(cmd)
	cmd.RunE = flags.run
	return cmd
}

// lockArguments validates the arguments. It requires "--", because otherwise COMMAND's flags would
// be parsed as flags of lock.
func lockArguments(cmd *cobra.Command, args []string) error {
	dash := cmd.ArgsLenAtDash()
	switch {
	case len(args) == 0 || dash == 0:
		return cli.Usagef(cmd, "lock needs PATH before -- COMMAND: PATH is missing")
	case dash > 1:
		return cli.Usagef(cmd, "lock takes only PATH before --: unexpected argument %q", args[1])
	case len(args) == 1:
		return cli.Usagef(cmd, "lock needs -- COMMAND after PATH: COMMAND is missing")
	case dash < 0:
		return cli.Usagef(cmd, "lock needs -- before COMMAND: it is missing before %q", args[1])
	}
	return nil
}

// run acquires the lock, runs the command and releases the lock. It validates what it can before
// joining the queue.
func (l *lockFlags) run(cmd *cobra.Command, args []string) error {
	path := l.Path
	switch {
	case len(path) == 0:
		return cli.Usagef(cmd, "PATH: the root of the tree cannot be a lock")
	case l.ttl < recipe.MinTTL:
		return cli.Usagef(cmd, "--ttl %v: want %v or more", l.ttl, recipe.MinTTL)
	case l.wait < 0:
		return cli.Usagef(cmd, "--wait %v: want 0 or more", l.wait)
	}
	command := exec.Command(args[1], args[2:]...)
	if command.Err != nil {
		return cannotRun(command.Err)
	}
	nodes, err := l.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	note := func(format string, args ...any) {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", cmd.Root().Name(), term.OneLine(fmt.Errorf(format, args...)))
	}
	options := []client.Option{client.OnRejoin(func() {
		note("lock %s: lost the queue entry, rejoining at the end of the queue: %w", path, errEntryGone)
	})}
	if cmd.Flags().Changed("wait") {
		options = append(options, client.MaxWait(l.wait))
	}
	ctx := cmd.Context()
	lock, err := nodes.Acquire(ctx, path, l.ttl, holderDescription(args[1]), options...)
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("lock %s: interrupted while waiting: %w", path, context.Cause(ctx))
	case errors.Is(err, client.ErrLocked):
		return &cli.HintedError{Err: fmt.Errorf("lock %s: not acquired within --wait: %w", path, err), Hint: "try again, or increase --wait", Code: ExitNotAcquired}
	case errors.Is(err, client.ErrWrongKind):
		return &cli.HintedError{Err: fmt.Errorf("lock %s: %w", path, err),
			Hint: "a lock needs a path of its own, such as locks.NAME; nothing was changed", Code: cli.ExitWrongKind}
	case err != nil:
		return fmt.Errorf("lock %s: %w", path, err)
	}
	held := newQueueEntry(nodes, lock)
	command.Stdin, command.Stdout, command.Stderr = cmd.InOrStdin(), term.Unescaped(cmd.OutOrStdout()), term.Unescaped(cmd.ErrOrStderr())
	command.Env = append(os.Environ(), lockPathVariable+"="+held.Entry.String(),
		lockTokenVariable+"="+strconv.FormatUint(held.Token, 10))
	return runLocked(ctx, command, held, note)
}

// holderDescription returns the human-readable value of a queue entry: host, process ID and command name. It
// omits the arguments, which may contain secrets.
func holderDescription(command string) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return strings.ToValidUTF8(fmt.Sprintf("%s, process %d: %s", host, os.Getpid(), filepath.Base(command)), "\ufffd")
}

// signalBuffer is the capacity of the signal channel: one signal of each kind, plus a few repeats.
const signalBuffer = 8

// graceOf returns the time between SIGTERM and SIGKILL when the lock is lost. The local lease
// deadline is at 80% of the TTL and the grace period is 15%. The command is thus killed 5% of the
// TTL before another process can acquire the lock, unless this process was paused.
func graceOf(ttl time.Duration) time.Duration { return ttl * 3 / 20 }

// job is the running command with the processes that it has started.
type job interface {
	// done is closed when the command has exited and the other processes are stopped.
	done() <-chan struct{}
	// forward sends a signal that this process has received.
	forward(os.Signal)
	// renewed reports that the lease has a later deadline.
	renewed()
	// end sends SIGTERM, and SIGKILL after grace. It returns when the job is done.
	end(grace time.Duration)
	// status returns the command's exit status once the job is done.
	status() (int, error)
}

// runLocked runs the command and then releases the lock. Its error carries the command's exit
// status, or reports that the lock was lost.
func runLocked(
	ctx context.Context, command *exec.Cmd, held *queueEntry, note func(format string, args ...any),
) error {
	signals := make(chan os.Signal, signalBuffer)
	signal.Notify(signals, append(proc.ShutdownSignals(signal.Ignored), forwardedSignals...)...)
	defer signal.Stop(signals)
	path := held.Entry[:len(held.Entry)-1]
	var status int
	var err error
	if ctx.Err() == nil {
		status, err = execute(command, held, signals)
	} else { // a signal arrived before the call to Notify
		err = fmt.Errorf("lock %s: interrupted before COMMAND was started: %w", path, context.Cause(ctx))
	}
	// Keep catching signals during the release, which takes at most one request timeout. An earlier
	// signal may be delivered only now, and would kill this process while it holds the lock.
	lost := held.lost()
	released := held.release()
	switch {
	case err != nil:
		return err
	case lost == nil && errors.Is(released, errEntryGone):
		lost = released
	case released != nil && lost == nil:
		note("lock %s could not be released and expires within %v: %w", path, held.TTL, released)
	}
	if lost != nil {
		return &cli.HintedError{Err: fmt.Errorf("lock %s was lost while COMMAND ran: %w", path, lost),
			Hint: "another process may have acquired it: check for work that COMMAND left unfinished", Code: ExitLockLost}
	} else if status != cli.ExitOK {
		return cli.CommandStatus(status)
	}
	return nil
}

// execute runs the command and returns its exit status. It forwards signals, and stops the command
// if the lock is lost.
func execute(command *exec.Cmd, held *queueEntry, signals <-chan os.Signal) (int, error) {
	child, err := startJob(command, held)
	if err != nil {
		return 0, cannotRun(err)
	}
	for {
		select {
		case <-child.done():
			return child.status()
		case <-held.Renewals():
			child.renewed()
		case s := <-signals:
			child.forward(s)
		case <-held.Context().Done():
			child.end(graceOf(held.TTL) + min(held.Left(), 0)) // a late start shortens the grace period
			return child.status()
		}
	}
}

// Exit statuses of lock itself. They follow timeout(1) and shells, so they rarely collide with
// those of COMMAND.
const (
	// ExitNotAcquired: the lock was not acquired within --wait.
	ExitNotAcquired = 124
	// ExitLockLost: the lock was lost before the command exited.
	ExitLockLost = 125
	// exitCannotRun: the command exists but cannot be run.
	exitCannotRun = 126
	// exitNoCommand: the command was not found.
	exitNoCommand = 127
	// ExitSignal is added to the number of the signal that terminated the command.
	ExitSignal = 128
)

func cannotRun(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &cli.HintedError{Err: fmt.Errorf("COMMAND not found: %w", err), Hint: "use its full path, or check $PATH", Code: exitNoCommand}
	}
	return &cli.HintedError{Err: fmt.Errorf("COMMAND cannot be run: %w", err), Hint: "check its permissions and its #! line", Code: exitCannotRun}
}
