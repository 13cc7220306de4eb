package disk

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// namespace is a mount namespace.
type namespace struct{ file *os.File }

// newNamespace moves the calling thread into a new namespace whose mounts do not propagate.
func newNamespace() (*namespace, error) {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return nil, os.NewSyscallError("unshare", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return nil, os.NewSyscallError("mount", err)
	}
	file, err := os.Open("/proc/thread-self/ns/mnt")
	return &namespace{file}, err
}

// enter puts the calling thread into the namespace, and keeps its working
// directory.
func (n *namespace) enter() error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	if err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNS); err != nil {
		return os.NewSyscallError("setns", err)
	}
	// os.Chdir would affect the whole process.
	return os.NewSyscallError("chdir", unix.Chdir(dir))
}

func (n *namespace) close() error { return n.file.Close() }

// ownGroup puts a child into its own process group.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// boundToThread is like ownGroup, and also makes the kernel kill the child when the starting thread
// exits.
func boundToThread() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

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
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, os.NewSyscallError("ioctl LOOP_CTL_GET_FREE", err)
		}
		device, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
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

// isAttached reports whether the device is still backed by the image, which it is while any
// namespace has it mounted. Afterwards it may back another file.
func isAttached(device string, image *os.File) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer file.Close()
	info, err := unix.IoctlLoopGetStatus64(int(file.Fd()))
	if errors.Is(err, unix.ENXIO) { // no file backs the device
		return false, nil
	}
	if err != nil {
		return false, os.NewSyscallError("ioctl LOOP_GET_STATUS64", err)
	}
	var stat unix.Stat_t
	if err := unix.Fstat(int(image.Fd()), &stat); err != nil {
		return false, os.NewSyscallError("fstat", err)
	}
	return info.Device == stat.Dev && info.Inode == stat.Ino, nil
}
