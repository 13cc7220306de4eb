package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// processCPUTime returns the CPU time that a process has used.
func processCPUTime(pid int) (time.Duration, error) {
	// This is the ID that clock_getcpuclockid(3) returns. /proc has a resolution of only 10 ms.
	clock := int32(^pid<<3 | 2)
	var used unix.Timespec
	err := unix.ClockGettime(clock, &used)
	return time.Duration(used.Nano()), err
}

// preciseTimer sleeps on a timerfd. The timers of an idle Go process are up to 1 ms late, because the
// runtime waits for them with epoll's timeout in milliseconds. A readable file wakes it immediately.
type preciseTimer struct {
	// fd is kept because File.Fd may switch the file to blocking mode.
	fd   int
	file *os.File
}

func newPreciseTimer() (*preciseTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &preciseTimer{fd, os.NewFile(uintptr(fd), "timerfd")}, nil
}

// sleep blocks for at least d.
func (t *preciseTimer) sleep(d time.Duration) error {
	if d <= 0 {
		return nil // zero would disarm the timer
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t *preciseTimer) close() { t.file.Close() }
