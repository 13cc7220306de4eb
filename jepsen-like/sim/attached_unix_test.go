//go:build unix

package sim

import (
	"io"
	"os"
	"syscall"
)

// waitingInput returns standard input in non-blocking mode. In a seeded runtime, a read that
// blocked in a system call would block all goroutines.
func waitingInput() (io.Reader, error) {
	if err := syscall.SetNonblock(syscall.Stdin, true); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(syscall.Stdin), "standard input"), nil
}
