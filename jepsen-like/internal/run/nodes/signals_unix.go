//go:build unix

package nodes

import (
	"os"
	"syscall"
)

func pause(p *os.Process) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return awaitStop(p)
}

func resume(p *os.Process) error   { return p.Signal(syscall.SIGCONT) }
func sendTerm(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// CanPause returns nil.
func (c *Cluster) CanPause() error { return nil }

// endedBySignal reports whether a signal terminated the process. One that exited just before the
// signal has an exit status.
func endedBySignal(state *os.ProcessState) bool { return !state.Exited() }

// CanEnd returns nil.
func (c *Cluster) CanEnd() error { return nil }
