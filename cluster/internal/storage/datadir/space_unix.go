//go:build linux || darwin || freebsd

package datadir

import "syscall"

// FreeBytes returns the space available to an unprivileged user on dir's file system.
func FreeBytes(dir string) (free uint64, ok bool) {
	var stat syscall.Statfs_t
	if dir == "" || syscall.Statfs(dir, &stat) != nil {
		return 0, false
	}
	// On FreeBSD, Bavail is negative once the superuser has used part of its reserve.
	return uint64(max(stat.Bavail, 0)) * uint64(stat.Bsize), true
}

// ownerOf returns the user ID of a file's owner.
func ownerOf(path string) (uid int, ok bool) {
	var stat syscall.Stat_t
	err := syscall.Stat(path, &stat)
	return int(stat.Uid), err == nil
}
