package lock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
)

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
		case <-held.renewals:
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

// cannotRun returns the error for a command that failed to start.
func cannotRun(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &cli.HintedError{Err: fmt.Errorf("COMMAND not found: %w", err), Hint: "use its full path, or check $PATH", Code: exitNoCommand}
	}
	return &cli.HintedError{Err: fmt.Errorf("COMMAND cannot be run: %w", err), Hint: "check its permissions and its #! line", Code: exitCannotRun}
}
