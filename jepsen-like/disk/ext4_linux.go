package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// mount mounts the device with a journal commit interval of 10 minutes, so that unsynced data does
// not reach the disk by chance.
func mount(device *os.File, dir string) error {
	err := unix.Mount(device.Name(), dir, "ext4", unix.MS_NOATIME, "commit=600,noinit_itable")
	return os.NewSyscallError("mount", err)
}

// unmount fails with unix.EBUSY while the file system is in use.
func unmount(dir string) error { return os.NewSyscallError("umount", unix.Unmount(dir, 0)) }

func isBusy(err error) bool { return errors.Is(err, unix.EBUSY) }

// The ioctls that package unix lacks, and their arguments.
const (
	// freezeRequest is FIFREEZE, which blocks writes until the disk is thawed.
	freezeRequest = 0xc0045877
	// shutdownRequest is EXT4_IOC_SHUTDOWN, which fails all further writes. With withoutFlush, not
	// even the journal is written.
	shutdownRequest = 0x8004587d
	withoutFlush    = 2
)

func freeze(dir string) error   { return ioctl(dir, freezeRequest, 0) }
func shutDown(dir string) error { return ioctl(dir, shutdownRequest, withoutFlush) }

func ioctl(dir string, request uint, value int) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return os.NewSyscallError("ioctl", unix.IoctlSetPointerInt(int(root.Fd()), request, value))
}

// takeAll allocates all free space to a new file. It halves its request after each ENOSPC, down to
// one block.
func takeAll(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &stat); err != nil {
		return os.NewSyscallError("fstatfs", err)
	}
	block, size := int64(stat.Bsize), int64(0)
	for piece := block * int64(stat.Bfree); piece >= block; {
		switch err := unix.Fallocate(int(file.Fd()), 0, size, piece); {
		case err == nil:
			size += piece
		case errors.Is(err, unix.ENOSPC):
			piece /= 2
		case !errors.Is(err, unix.EINTR):
			return os.NewSyscallError("fallocate", err)
		}
	}
	return nil
}
