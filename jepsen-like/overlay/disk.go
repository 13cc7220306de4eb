package overlay

import (
	"runtime"
)

// Disks makes package os consult package disk before it opens, writes, truncates, syncs, renames or
// removes a file in a modeled directory. So does syscall.Fdatasync, which bbolt uses.
func Disks() Set {
	return Set{
		Name:     "disks",
		Versions: supported(),
		Files: []File{
			{"os", "disk.go", source("os_disk.go")},
			{"syscall", "disk.go", source("syscall_disk.go")},
			{"example.com/gstate/jepsen-like/overlay/disk", "hook.go", source("disk_hook.go")},
		},
		Edits: []Edit{
			// A goroutine that waits for a mutex counts as durably blocked. Otherwise virtual time
			// would stop while the mutex's holder waits for a slow disk.
			after("runtime", "runtime2.go", "	waitReasonSyncCondWait:          true,\n",
				"	waitReasonSyncMutexLock:         true,\n	waitReasonSyncRWMutexRLock:      true,\n	waitReasonSyncRWMutexLock:       true,\n"),
			{
				"os", "file_unix.go",
				"	inRoot      bool                    // whether file is opened in a Root\n}\n",
				"	inRoot      bool                    // whether file is opened in a Root\n	disk        DiskFile                // who is asked before it changes, or nil\n}\n",
			},
			after("os", "file.go", "func OpenFile(name string, flag int, perm FileMode) (*File, error) {\n",
				"	if disk := DiskOf(name); disk != nil {\n		return openOnDisk(disk, name, flag, perm)\n	}\n"),
			after("os", "file.go", "func Mkdir(name string, perm FileMode) error {\n",
				"	if disk := DiskOf(name); disk != nil {\n		return disk.Mkdir(name, perm)\n	}\n"),
			after("os", "file.go", "func Rename(oldpath, newpath string) error {\n",
				"	if disk := DiskOf(oldpath); disk != nil {\n		return disk.Rename(oldpath, newpath)\n	}\n"),
			after("os", "file_unix.go", "func Remove(name string) error {\n",
				"	if disk := DiskOf(name); disk != nil {\n		return disk.Remove(name)\n	}\n"),
			after("os", "path.go", "func RemoveAll(path string) error {\n",
				"	if disk := DiskOf(path); disk != nil {\n		return disk.RemoveAll(path)\n	}\n"),
			{
				"os", "file.go",
				"	n, e := f.write(b)\n	if n < 0 {\n",
				"	allowed, refused := f.allowed(b, -1)\n	n, e := f.write(b[:allowed])\n	if e == nil {\n		e = refused\n	}\n	if n < 0 {\n",
			},
			before("os", "file.go", "	for len(b) > 0 {\n		m, e := f.pwrite(b, off)\n",
				"	allowed, refused := f.allowed(b, off)\n	if refused != nil {\n		err = f.wrapErr(\"write\", refused)\n	}\n	b = b[:allowed]\n"),
			// A copy within the kernel would bypass the model.
			before("os", "file.go", "	n, handled, e := f.readFrom(r)\n",
				"	if f.disk != nil {\n		return genericReadFrom(f, r)\n	}\n"),
			{
				"os", "file_posix.go",
				"	if e := f.pfd.Ftruncate(size); e != nil {\n",
				"	if e := f.truncate(size); e != nil {\n",
			},
			{
				"os", "file_posix.go",
				"	if e := f.pfd.Fsync(); e != nil {\n",
				"	if e := f.sync(); e != nil {\n",
			},
			// bbolt syncs this way, and its own files in the module cache cannot be replaced.
			after("syscall", "zsyscall_linux_"+runtime.GOARCH+".go", "func Fdatasync(fd int) (err error) {\n",
				"	if sync := FdatasyncOf(fd); sync != nil {\n		return sync()\n	}\n"),
		},
	}
}
