// Package scratch creates temporary directories that are removed even if their program is killed.
//
// For each directory, a shell waits on a pipe that only the program holds open. When the program
// exits in any way, the shell removes the directory. It retries for 30 s, because surviving
// children may still create files. Without sh, as on Windows, or after a power loss, the directory
// remains.
package scratch

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
)

// sweep removes the directory if its input is closed without a line, which means that the program
// has exited. It retries because dying children may still write.
const sweep = `read -r line && exit
tries=30
until rm -rf -- "$1" || [ $((tries -= 1)) -eq 0 ]; do
	sleep 1
done`

// Folder is a temporary directory. It is not safe for concurrent use.
type Folder struct {
	path string
	// sweeper is the shell, or nil if there is none or the directory is kept. line is its input.
	sweeper *exec.Cmd
	line    io.WriteCloser
}

// Make creates a directory in parent, or in the temporary directory if parent is empty. Its name is
// the prefix and a suffix of fixed length, because the length of paths affects a simulation's
// memory layout and thus its determinism.
func Make(parent, prefix string) (*Folder, error) {
	parent, err := filepath.Abs(cmp.Or(parent, os.TempDir())) // the go command runs in another directory
	if err != nil {
		return nil, err
	}
	path := filepath.Join(parent, fmt.Sprintf("%s%016x", prefix, rand.Uint64()))
	if err := os.Mkdir(path, 0o700); err != nil {
		return nil, err
	}
	f := &Folder{path: path}
	if err := f.watch(); err != nil {
		return nil, errors.Join(fmt.Errorf("starting the cleanup process for %s: %w", path, err), os.RemoveAll(path))
	}
	return f, nil
}

// watch starts the shell, if the machine has one.
func (f *Folder) watch() error {
	shell, err := exec.LookPath("sh")
	if err != nil {
		return nil
	}
	sweeper := exec.Command(shell, "-c", sweep, "sweep", f.path)
	sweeper.SysProcAttr = apart()
	line, err := sweeper.StdinPipe()
	if err != nil {
		return err
	}
	if err := sweeper.Start(); err != nil {
		return err
	}
	f.sweeper, f.line = sweeper, line
	return nil
}

// Path returns the directory's path.
func (f *Folder) Path() string { return f.path }

// Keep cancels the automatic removal. It is idempotent.
func (f *Folder) Keep() error {
	if f.sweeper == nil {
		return nil
	}
	_, err := io.WriteString(f.line, "keep\n")
	err = errors.Join(err, f.line.Close(), f.sweeper.Wait())
	f.sweeper = nil
	if err != nil {
		return fmt.Errorf("stopping the cleanup process for %s: %w", f.path, err)
	}
	return nil
}

// Remove removes the directory with its content, even if it was kept.
func (f *Folder) Remove() error {
	return errors.Join(os.RemoveAll(f.path), f.Keep())
}
