package reread

import (
	"io/fs"
	"syscall"
)

// changeTime returns when the inode last changed, in nanoseconds. Programs cannot set this time.
func changeTime(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Ctim.Nano() }
