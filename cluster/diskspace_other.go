//go:build !linux && !darwin && !freebsd

package cluster

func freeBytes(string) (free uint64, ok bool) { return 0, false }
