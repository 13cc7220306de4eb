package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/run/thread"
)

// ErrUnavailable is matched by the error for a feature that this machine lacks or this user may not
// use.
var ErrUnavailable = errors.New("not available on this machine")

// Room is a private mount namespace for disks. They are visible only to functions passed to Do and
// to processes started after Enter. The kernel unmounts them when the last of those exits. A Room
// is safe for concurrent use. Create one with NewRoom.
type Room struct {
	space  *namespace
	thread *thread.Thread
}

// NewRoom creates an empty mount namespace. The error matches ErrUnavailable if the machine does
// not allow it.
func NewRoom() (*Room, error) {
	var space *namespace
	own, err := thread.Start(func() (err error) {
		space, err = newNamespace()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: creating a mount namespace: %w", ErrUnavailable, err)
	}
	return &Room{space, own}, nil
}

// Do calls action on a thread that sees the disks. Calls are serialized.
func (r *Room) Do(action func() error) error { return r.thread.Do(action) }

// Enter makes the disks visible to the calling goroutine and the processes that it starts. The
// goroutine must stay locked to its thread until it exits.
func (r *Room) Enter() error { return r.space.enter() }

// Close releases the namespace. Its disks must be closed first, and no method may be called
// afterwards.
func (r *Room) Close() error {
	r.thread.Close()
	return r.space.close()
}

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
		return errors.Join(takeAll(filepath.Join(d.dir, filler)), files.Flush(d.dir))
	})
}

// Free releases the space that Fill allocated.
func (d *Disk) Free() error {
	return d.room.Do(func() error {
		return errors.Join(os.Remove(filepath.Join(d.dir, filler)), files.Flush(d.dir))
	})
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

// unfreezer is a child process that thaws a disk when its input is closed, which also happens if this
// process is killed. Otherwise processes blocked on the disk would hang forever.
type unfreezer struct {
	command *exec.Cmd
	input   io.Closer
	output  *bytes.Buffer
}

// thawScript waits for the end of the input. $0 is the tool and $1 the disk.
const thawScript = `cat >/dev/null; exec "$0" --unfreeze "$1"`

// thawTool is the program that thaws a disk.
const thawTool = "fsfreeze"

// CanFreeze returns an error matching ErrUnavailable if there is no tool to thaw a disk.
func CanFreeze() error {
	if _, err := findTool(thawTool); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

func (r *Room) newUnfreezer(dir string) (*unfreezer, error) {
	tool, err := findTool(thawTool)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	t := &unfreezer{command: exec.Command("sh", "-c", thawScript, tool, dir), output: new(bytes.Buffer)}
	t.command.Stdout, t.command.Stderr = t.output, t.output
	// A terminal's interrupt must not reach it.
	t.command.SysProcAttr = ownGroup()
	if t.input, err = t.command.StdinPipe(); err != nil {
		return nil, err
	}
	return t, r.Do(t.command.Start)
}

func (t *unfreezer) thaw() error {
	_ = t.input.Close()
	if err := t.command.Wait(); err != nil {
		return fmt.Errorf("thawing: %w\n%s", err, t.output)
	}
	return nil
}

// dismiss stops an unfreezer that is not needed.
func (t *unfreezer) dismiss() error {
	err := t.command.Process.Kill()
	_ = t.command.Wait()
	return err
}

// Waiting returns how many threads of a process are in uninterruptible sleep, waiting for a disk.
func Waiting(pid int) int {
	// The pattern is valid.
	stats, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	waiting := 0
	for _, path := range stats {
		// A thread may exit concurrently.
		stat, err := os.ReadFile(path)
		// The state follows the name, which may itself contain parentheses.
		if err == nil && bytes.HasPrefix(stat[bytes.LastIndexByte(stat, ')')+1:], []byte(" D")) {
			waiting++
		}
	}
	return waiting
}
