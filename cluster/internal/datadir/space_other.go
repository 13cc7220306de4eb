//go:build !linux && !darwin && !freebsd

package datadir

func FreeBytes(string) (free uint64, ok bool) { return 0, false }
