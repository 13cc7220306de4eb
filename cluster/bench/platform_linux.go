package main

import (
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
