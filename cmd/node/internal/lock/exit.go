package lock

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/tree"
)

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

// statusError returns status as an error, or nil if it is zero.
func statusError(status int) error {
	if status == cli.ExitOK {
		return nil
	}
	return cli.CommandStatus(status)
}

// cannotRun returns the error for a command that failed to start.
func cannotRun(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &cli.HintedError{Err: fmt.Errorf("COMMAND not found: %w", err), Hint: "use its full path, or check $PATH", Code: exitNoCommand}
	}
	return &cli.HintedError{Err: fmt.Errorf("COMMAND cannot be run: %w", err), Hint: "check its permissions and its #! line", Code: exitCannotRun}
}

// lockLost returns the error for a lock that was lost while the command ran.
func lockLost(path tree.Path, cause error) error {
	return &cli.HintedError{Err: fmt.Errorf("lock %s was lost while COMMAND ran: %w", path, cause),
		Hint: "another process may have acquired it: check for work that COMMAND left unfinished", Code: ExitLockLost}
}
