package lock

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"time"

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
		return lockLost(path, lost)
	}
	return statusError(status)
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
