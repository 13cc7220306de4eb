//go:build !linux && !darwin && !freebsd

package datadir

// FreeBytes reports that the free space is unknown on this platform.
func FreeBytes(string) (free uint64, ok bool) { return 0, false }
