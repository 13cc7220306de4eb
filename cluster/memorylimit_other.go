//go:build !linux && !darwin

package cluster

func systemMemoryLimit() uint64 { return unlimitedMemory }
