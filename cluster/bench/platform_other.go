//go:build !linux

package main

import "time"

// processCPUTime returns 0, because only Linux is supported.
func processCPUTime(int) (time.Duration, error) { return 0, nil }
