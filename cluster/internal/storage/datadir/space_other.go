//go:build !linux && !darwin && !freebsd

package datadir

// FreeBytes reports that the free space is unknown on this platform.
func FreeBytes(string) (free uint64, ok bool) { return 0, false }

// ownerOf reports that a file's owner is unknown on this platform.
func ownerOf(string) (uid int, ok bool) { return 0, false }
