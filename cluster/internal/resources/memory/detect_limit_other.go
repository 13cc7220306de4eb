//go:build !linux && !darwin

package memory

func systemMemoryLimit() uint64 { return Unlimited }
