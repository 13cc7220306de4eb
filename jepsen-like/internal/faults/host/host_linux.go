package host

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Supported returns an error if this package does not work on this system.
func Supported() error { return nil }

// reopen opens either end of a pipe again, in non-blocking mode. The mode of the processes' end does not change.
func reopen(pipe *os.File, flag int) (*os.File, error) {
	return os.OpenFile(fmt.Sprint("/proc/self/fd/", pipe.Fd()), flag|unix.O_NONBLOCK, 0)
}

// fill writes zeros to a pipe until not one more byte fits.
func fill(pipe *os.File) error {
	padding, err := reopen(pipe, os.O_WRONLY)
	if err != nil {
		return err
	}
	defer padding.Close()
	for fd, zeros := int(padding.Fd()), make([]byte, 4096); len(zeros) > 0; {
		if _, err := unix.Write(fd, zeros); errors.Is(err, unix.EAGAIN) {
			zeros = zeros[:len(zeros)/2]
		} else if err != nil && !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("write", err)
		}
	}
	return nil
}

// DenyDescriptors lowers the soft limit of a process so that it gets no new file descriptor, or raises that limit to
// the hard one, as a Go program does when it starts. Open descriptors keep working. The error for a process that has
// exited is [os.ErrProcessDone].
func DenyDescriptors(pid int, deny bool) error {
	var limit unix.Rlimit
	err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &limit)
	if err == nil {
		limit.Cur = limit.Max
		if deny {
			limit.Cur = 3 // stdin, stdout and stderr
		}
		err = unix.Prlimit(pid, unix.RLIMIT_NOFILE, &limit, nil)
	}
	if errors.Is(err, unix.ESRCH) {
		return os.ErrProcessDone
	}
	return os.NewSyscallError("prlimit", err)
}
