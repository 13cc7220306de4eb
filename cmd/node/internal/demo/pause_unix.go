//go:build unix

package demo

import "syscall"

// canPause reports whether this system can suspend and resume processes.
const canPause = true

// pause suspends or resumes the child.
func (p *process) pause(on bool) error {
	if on {
		return p.command.Process.Signal(syscall.SIGSTOP)
	}
	return p.command.Process.Signal(syscall.SIGCONT)
}
