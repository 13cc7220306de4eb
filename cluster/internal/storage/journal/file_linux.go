package journal

import (
	"os"
	"syscall"
)

// directFlag bypasses the page cache, which saves a copy and the kernel's writeback work.
const directFlag = syscall.O_DIRECT

// dataSyncer syncs with fdatasync, which does not wait for the file's modification time.
type dataSyncer struct {
	*os.File
	fd int
}

func newDevice(handle *os.File) device { return dataSyncer{handle, int(handle.Fd())} }

// Sync implements device.
func (d dataSyncer) Sync() error {
	err := syscall.Fdatasync(d.fd)
	for err == syscall.EINTR {
		err = syscall.Fdatasync(d.fd)
	}
	if err != nil {
		return &os.PathError{Op: "fdatasync", Path: d.Name(), Err: err}
	}
	return nil
}
