package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const (
	// imageBytes is the size of a disk. A node uses about a tenth of it.
	imageBytes = 128 << 20
	// unmountTimeout limits the wait for the kernel to release a disk, shortly after its last
	// process has exited.
	unmountTimeout = 10 * time.Second
	// retryPause is the pause between attempts to unmount a busy disk.
	retryPause = 2 * time.Millisecond
	// filler is the file that fills a disk.
	filler = "filler"
)

// ErrInUse is matched by the error for a disk that cannot be unmounted because it is in use.
var ErrInUse = errors.New("disk is in use")

// Disk is an ext4 file system in a file. Create one with Room.Make. It is not safe for concurrent
// use.
type Disk struct {
	room *Room
	// image is the backing file. It is unlinked, so it disappears with its last user.
	image *os.File
	// dir is the mount point, and device the loop device.
	dir, device string
	// mounted is false after a Replug that failed to mount.
	mounted bool
	// unfreezer ends the current freeze. It is nil if the disk is not frozen.
	unfreezer *unfreezer
}

// Make creates a disk and mounts it at dir, an empty directory. The error matches ErrUnavailable if
// the machine does not allow it.
func (r *Room) Make(dir string) (*Disk, error) {
	image, err := format(dir)
	if err != nil {
		return nil, fmt.Errorf("%w: creating a disk: %w", ErrUnavailable, err)
	}
	d := &Disk{room: r, image: image, dir: dir}
	if err := r.Do(d.mount); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: creating a disk: %w", ErrUnavailable, err), image.Close())
	}
	return d, nil
}

func (d *Disk) mount() error {
	device, err := attach(d.image)
	if err != nil {
		return err
	}
	// After this, only the mount holds the device.
	defer device.Close()
	if err := mount(device, d.dir); err != nil {
		return err
	}
	d.device, d.mounted = device.Name(), true
	return nil
}

// ShutDown fails all further writes, as if the disk were unplugged. Unsynced content, sizes and
// names are lost. A power cut is ShutDown, the exit of all processes that use the disk, and Replug.
func (d *Disk) ShutDown() error { return d.room.Do(func() error { return shutDown(d.dir) }) }

// Replug remounts the disk with the data that it kept. The error matches ErrInUse if a process
// still uses it.
func (d *Disk) Replug() error {
	return d.room.Do(func() error {
		if err := d.unmount(); err != nil {
			return err
		}
		return d.mount()
	})
}

// unmount waits until the disk is unused and the device has released the image. Otherwise two file
// systems could write to one image.
func (d *Disk) unmount() error {
	deadline := time.Now().Add(unmountTimeout)
	for d.mounted {
		err := unmount(d.dir)
		d.mounted = err != nil
		if err != nil && (!isBusy(err) || time.Now().After(deadline)) {
			return fmt.Errorf("%w: %s: %w", ErrInUse, d.dir, err)
		}
		time.Sleep(retryPause)
	}
	for {
		attached, err := isAttached(d.device, d.image)
		if err != nil || !attached {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: %s is mounted elsewhere, too", ErrInUse, d.device)
		}
		time.Sleep(retryPause)
	}
}

// Fill allocates all free space until Free. Both survive a power cut.
func (d *Disk) Fill() error {
	return d.room.Do(func() error {
		return errors.Join(takeAll(filepath.Join(d.dir, filler)), d.flush())
	})
}

// Free releases the space that Fill allocated.
func (d *Disk) Free() error {
	return d.room.Do(func() error {
		return errors.Join(os.Remove(filepath.Join(d.dir, filler)), d.flush())
	})
}

// flush syncs the root directory.
func (d *Disk) flush() error {
	root, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	return errors.Join(root.Sync(), root.Close())
}

// Freeze blocks all writes until Thaw. A blocked process cannot even be killed. The disk is also
// thawed if this process exits or is killed.
func (d *Disk) Freeze() error {
	unfreezer, err := d.room.newUnfreezer(d.dir)
	if err != nil {
		return err
	}
	if err := d.room.Do(func() error { return freeze(d.dir) }); err != nil {
		return errors.Join(err, unfreezer.dismiss())
	}
	d.unfreezer = unfreezer
	return nil
}

// Thaw unblocks writes. It does nothing if the disk is not frozen.
func (d *Disk) Thaw() error {
	if d.unfreezer == nil {
		return nil
	}
	unfreezer := d.unfreezer
	d.unfreezer = nil
	return unfreezer.thaw()
}

// Close thaws and unmounts the disk, and discards its content. No process may still use it.
func (d *Disk) Close() error {
	return errors.Join(d.Thaw(), d.room.Do(d.unmount), d.image.Close())
}

// format returns an unlinked image, created beside dir, with an empty file system.
func format(dir string) (image *os.File, err error) {
	tool, err := findTool("mkfs.ext4")
	if err != nil {
		return nil, err
	}
	image, err = os.CreateTemp(filepath.Dir(dir), "image-")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = image.Close()
		}
	}()
	defer os.Remove(image.Name())
	if err := image.Truncate(imageBytes); err != nil {
		return nil, err
	}
	// Reserve no blocks for root, because the nodes may run as root.
	output, err := exec.Command(tool, "-q", "-F", "-m", "0", image.Name()).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", tool, err, output)
	}
	return image, nil
}

// findTool looks for a program in PATH and in the sbin directories, which PATH often lacks.
func findTool(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err == nil {
		return path, nil
	}
	for _, dir := range []string{"/usr/sbin", "/sbin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", err
}
