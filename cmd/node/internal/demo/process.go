package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/server"
)

// stopTimeout is how long a child has to shut down before it is killed. It exceeds the child's own
// shutdown timeout.
const stopTimeout = server.ShutdownTimeout + 2*time.Second

// errExited reports that a child exited before it became ready.
var errExited = errors.New("the process exited")

// process is a child process that runs this program. It exits however the parent dies: it watches
// its standard input for EOF, and on Linux the kernel kills it. One goroutine reaps the child, and
// stop and kill wait for that goroutine.
type process struct {
	// command is the child. Its state may be read once ended is closed.
	command *exec.Cmd
	// input is the child's standard input. Closing it requests a graceful shutdown, which unlike a
	// signal works on every system and when the parent is killed. It also carries partition
	// commands.
	input io.WriteCloser
	// log receives the child's output. It is closed when the child exits.
	log *os.File
	// ready is closed when the child has printed its first line.
	ready chan struct{}
	// ended is closed when the child has exited and its log is complete.
	ended chan struct{}
}

// startProcess starts this program with args, and appends its output to logPath. It does not wait
// for the child to be ready. The caller must call stop or kill.
func startProcess(logPath string, args ...string) (*process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locating this executable: %w", err)
	}
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	p := &process{command: exec.Command(program, args...), log: log, ready: make(chan struct{}), ended: make(chan struct{})}
	p.command.Env = withoutSettings(os.Environ())
	p.command.Stdout = &firstLine{copy: log, seen: p.ready}
	p.command.Stderr = log
	proc.TieToParent(p.command)
	input, err := p.command.StdinPipe()
	if err == nil {
		p.input, err = input, p.command.Start()
	}
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	go p.wait()
	return p, nil
}

// withoutSettings removes the GSTATE_ variables from an environment, so that settings in the user's
// shell do not affect the demo's nodes.
func withoutSettings(environment []string) []string {
	return slices.DeleteFunc(environment, func(v string) bool { return strings.HasPrefix(v, cli.EnvironmentPrefix) })
}

// wait reaps the child. It ignores the exit status, since the log explains any failure.
func (p *process) wait() {
	_ = p.command.Wait()
	_ = p.log.Close()
	close(p.ended)
}

// waitReady waits until the child is ready. It returns errExited if the child exits first, or the
// cause of ctx.
func (p *process) waitReady(ctx context.Context) error {
	select {
	case <-p.ready:
		return nil
	case <-p.ended:
		return errExited
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// kill kills the child and waits for it to exit.
func (p *process) kill() {
	_ = p.command.Process.Kill() // fails only if the child has already exited
	<-p.ended
}

// stop shuts the child down gracefully, kills it after stopTimeout, and waits for it to exit. It
// does nothing if the child has already exited.
func (p *process) stop() {
	_ = p.input.Close()
	select {
	case <-p.ended:
	case <-time.After(stopTimeout):
		p.kill()
	}
}

// firstLine copies its input, and closes seen at the first newline. Its only writer is the os/exec
// goroutine that copies the child's output.
type firstLine struct {
	copy io.Writer
	seen chan struct{}
	once sync.Once
}

func (f *firstLine) Write(p []byte) (int, error) {
	if bytes.IndexByte(p, '\n') >= 0 {
		f.once.Do(func() { close(f.seen) })
	}
	return f.copy.Write(p)
}
