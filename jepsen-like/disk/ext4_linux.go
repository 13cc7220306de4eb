package disk

import (
	"errors"
	"fmt"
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

// attach creates a loop device for the image. The device is released when it is neither open nor
// mounted.
func attach(image *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for {
		device, err := freeDevice(control)
		if err != nil {
			return nil, err
		}
		config := unix.LoopConfig{Fd: uint32(image.Fd())}
		config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
		if err = unix.IoctlLoopConfigure(int(device.Fd()), &config); err == nil {
			return device, nil
		}
		// EBUSY means that another process took the device first.
		if err = errors.Join(err, device.Close()); !errors.Is(err, unix.EBUSY) {
			return nil, os.NewSyscallError("ioctl LOOP_CONFIGURE", err)
		}
	}
}

// freeDevice opens a loop device that was free a moment ago.
func freeDevice(control *os.File) (*os.File, error) {
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, os.NewSyscallError("ioctl LOOP_CTL_GET_FREE", err)
	}
	return os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
}

// origin is the file behind a loop device.
type origin struct{ device, inode uint64 }

// originOf returns the file behind a device, and false if there is none.
func originOf(device *os.File) (origin, bool, error) {
	info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	if errors.Is(err, unix.ENXIO) {
		return origin{}, false, nil
	}
	if err != nil {
		return origin{}, false, os.NewSyscallError("ioctl LOOP_GET_STATUS64", err)
	}
	return origin{info.Device, info.Inode}, true, nil
}

// isAttached reports whether the device is still backed by the image, which it is while any
// namespace has it mounted. Afterwards it may back another file.
func isAttached(device string, image *os.File) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer file.Close()
	of, attached, err := originOf(file)
	if !attached || err != nil {
		return false, err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(int(image.Fd()), &stat); err != nil {
		return false, os.NewSyscallError("fstat", err)
	}
	return of == origin{stat.Dev, stat.Ino}, nil
}
