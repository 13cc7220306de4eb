package lock

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"example.com/gstate/internal/ctxutil"
)

const (
	// leftoverGrace is the grace period for processes that outlive the command. They may already be
	// shutting down because of the same signal.
	leftoverGrace = 5 * time.Second

	// leftoverPoll is the polling interval for those processes. No system reports when a process group
	// becomes empty.
	leftoverPoll = 20 * time.Millisecond
)

// child is a job whose command is a direct child of this process.
type child struct {
	command *exec.Cmd
	// group reports that the command leads its own process group.
	group bool
	// signaled reports that the group was sent a signal to exit.
	signaled atomic.Bool
	// ended is closed when the process and its group are gone.
	ended chan struct{}
	// err is the result of Wait. It may be read once ended is closed.
	err error
}

// startChild starts the command, and a goroutine that exits with it.
func startChild(command *exec.Cmd) (*child, error) {
	c := &child{command: command, ended: make(chan struct{}), group: setProcessGroup(command)}
	if err := command.Start(); err != nil {
		return nil, err
	}
	go c.wait()
	return c, nil
}

func (c *child) done() <-chan struct{} { return c.ended }

func (c *child) renewed() {}

// wait reaps the process and then stops the rest of its group, so that nothing keeps running
// without the lock.
func (c *child) wait() {
	defer close(c.ended)
	c.err = c.command.Wait()
	if !c.remains() {
		return
	}
	if !c.signaled.Load() {
		c.terminate()
	}
	ctx, cancel := context.WithTimeout(context.Background(), leftoverGrace)
	defer cancel()
	for c.remains() && ctxutil.Sleep(ctx, leftoverPoll) {
	}
	c.kill()
}

// end sends SIGTERM to the group, and SIGKILL after grace. It returns when the group is gone.
func (c *child) end(grace time.Duration) {
	c.terminate()
	select {
	case <-c.ended:
	case <-time.After(grace):
		c.kill()
		<-c.ended
	}
}

// status returns the exit status of the process, which must have exited. An error means that
// copying its input or output failed.
func (c *child) status() (int, error) {
	if _, ok := errors.AsType[*exec.ExitError](c.err); ok || c.err == nil {
		return exitStatus(c.command.ProcessState), nil
	}
	return 0, fmt.Errorf("copying the input or output of COMMAND: %w", c.err)
}
