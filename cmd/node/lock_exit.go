package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"

	"example.com/gstate/tree"
)

// Exit statuses of lock itself. They follow timeout(1) and shells, so they rarely collide with
// those of COMMAND.
const (
	// exitNotAcquired: the lock was not acquired within --wait.
	exitNotAcquired = 124
	// exitLockLost: the lock was lost before the command exited.
	exitLockLost = 125
	// exitCannotRun: the command exists but cannot be run.
	exitCannotRun = 126
	// exitNoCommand: the command was not found.
	exitNoCommand = 127
	// exitSignal is added to the number of the signal that terminated the command.
	exitSignal = 128
)

// statusError returns status as an error, or nil if it is zero.
func statusError(status int) error {
	if status == exitOK {
		return nil
	}
	return commandStatus(status)
}

// cannotRun returns the error for a command that failed to start.
func cannotRun(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &hintedError{fmt.Errorf("COMMAND not found: %w", err), "use its full path, or check $PATH", exitNoCommand}
	}
	return &hintedError{fmt.Errorf("COMMAND cannot be run: %w", err), "check its permissions and its #! line", exitCannotRun}
}

// lockLost returns the error for a lock that was lost while the command ran.
func lockLost(path tree.Path, cause error) error {
	return &hintedError{fmt.Errorf("lock %s was lost while COMMAND ran: %w", path, cause),
		"another process may have acquired it: check for work that COMMAND left unfinished", exitLockLost}
}
