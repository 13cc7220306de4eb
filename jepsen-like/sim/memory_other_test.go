//go:build !linux

package sim

// limitMemory does nothing, because this system has no suitable limit.
func limitMemory(int64) error { return nil }
