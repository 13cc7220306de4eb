//go:build unix

package scenarios

import (
	"syscall"
	"testing"
	"time"
)

// CPUTime returns the CPU time that the process has used.
func CPUTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
