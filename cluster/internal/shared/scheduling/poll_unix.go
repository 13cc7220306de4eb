//go:build unix

package scheduling

import (
	"errors"

	"golang.org/x/sys/unix"
)

const canPoll = true

// pollSet asks the system about many sockets in one call, without blocking.
type pollSet struct {
	fds []unix.PollFd
	// failed makes all sockets count as ready, so that their readers return to Go's network poller.
	failed bool
}

// newPollSet returns a set that polls up to n sockets without allocating.
func newPollSet(n int) pollSet { return pollSet{fds: make([]unix.PollFd, 0, n)} }

// poll checks the sockets.
func (p *pollSet) poll(sockets []*socket) {
	p.fds = p.fds[:0]
	for _, s := range sockets {
		p.fds = append(p.fds, unix.PollFd{Fd: int32(s.fd), Events: unix.POLLIN})
	}
	_, err := unix.Poll(p.fds, 0)
	p.failed = err != nil && !errors.Is(err, unix.EINTR) // a signal interrupts only a call that has found nothing
}

// ready reports whether socket i of the last poll has data, a connection to accept, or an error.
func (p *pollSet) ready(i int) bool { return p.failed || p.fds[i].Revents != 0 }
