//go:build !linux

package main

import "time"

// processCPUTime returns 0, because only Linux is supported.
func processCPUTime(int) (time.Duration, error) { return 0, nil }

// preciseTimer uses the runtime's timers. The delay experiment reports how late they are.
type preciseTimer struct{}

func newPreciseTimer() (*preciseTimer, error) { return new(preciseTimer), nil }

func (*preciseTimer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (*preciseTimer) close() {}
