package disk

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// unfreezer is a child process that thaws a disk when its input is closed, which also happens if this
// process is killed. Otherwise processes blocked on the disk would hang forever.
type unfreezer struct {
	command *exec.Cmd
	input   io.Closer
	output  *bytes.Buffer
}

// thawScript waits for the end of the input. $0 is the tool and $1 the disk.
const thawScript = `cat >/dev/null; exec "$0" --unfreeze "$1"`

// thawTool is the program that thaws a disk.
const thawTool = "fsfreeze"

// CanFreeze returns an error matching ErrUnavailable if there is no tool to thaw a disk.
func CanFreeze() error {
	if _, err := findTool(thawTool); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

func (r *Room) newUnfreezer(dir string) (*unfreezer, error) {
	tool, err := findTool(thawTool)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	t := &unfreezer{command: exec.Command("sh", "-c", thawScript, tool, dir), output: new(bytes.Buffer)}
	t.command.Stdout, t.command.Stderr = t.output, t.output
	// A terminal's interrupt must not reach it.
	t.command.SysProcAttr = ownGroup()
	if t.input, err = t.command.StdinPipe(); err != nil {
		return nil, err
	}
	return t, r.Do(t.command.Start)
}

func (t *unfreezer) thaw() error {
	_ = t.input.Close()
	if err := t.command.Wait(); err != nil {
		return fmt.Errorf("thawing: %w\n%s", err, t.output)
	}
	return nil
}

// dismiss stops a thawer that is not needed.
func (t *unfreezer) dismiss() error {
	err := t.command.Process.Kill()
	_ = t.command.Wait()
	return err
}

// Waiting returns how many threads of a process are in uninterruptible sleep, waiting for a disk.
func Waiting(pid int) int {
	// The pattern is valid.
	stats, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	waiting := 0
	for _, path := range stats {
		// A thread may exit concurrently.
		stat, err := os.ReadFile(path)
		// The state follows the name, which may itself contain parentheses.
		if err == nil && bytes.HasPrefix(stat[bytes.LastIndexByte(stat, ')')+1:], []byte(" D")) {
			waiting++
		}
	}
	return waiting
}
