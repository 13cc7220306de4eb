package runqueue

import (
	"io"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Supported returns an error if this package does not work on this system.
func Supported() error { return nil }

// Now reads the system's monotonic clock, which all processes share.
func Now() time.Duration {
	var now unix.Timespec
	unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}

// holdProcessor sleeps without telling Go's scheduler. The deadline is absolute, because a relative sleep
// would restart after each preemption signal, and stall the garbage collector for seconds.
func holdProcessor(d time.Duration) {
	until := unix.NsecToTimespec(int64(Now() + d))
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.RawSyscall6(unix.SYS_CLOCK_NANOSLEEP, unix.CLOCK_MONOTONIC, unix.TIMER_ABSTIME, uintptr(unsafe.Pointer(&until)), 0, 0, 0)
	}
}

// Write writes to a regular file and keeps the processor meanwhile. After an ordinary write, the caller may wait for the whole queue.
func Write(file *os.File, data []byte) error {
	n, _, errno := unix.RawSyscall(unix.SYS_WRITE, file.Fd(), uintptr(unsafe.Pointer(unsafe.SliceData(data))), uintptr(len(data)))
	switch {
	case errno != 0:
		return os.NewSyscallError("write", errno)
	case int(n) < len(data):
		return io.ErrShortWrite
	}
	return nil
}
