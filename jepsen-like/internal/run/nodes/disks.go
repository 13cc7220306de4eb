package nodes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/disk"
	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// errNotWanted is the result of NoDisks if Config.Disks is not set.
var errNotWanted = fmt.Errorf("%w: the nodes use plain directories", disk.ErrUnavailable)

// storage is a node's disk and its current faults.
type storage struct {
	// failing is set while the disk fails, and damaged while originals is not nil. Each allows the
	// node to exit.
	failing, damaged atomic.Bool

	// mu serializes changes. It is taken before Cluster.mu.
	mu sync.Mutex
	// disk is nil if the node uses a plain directory.
	disk *disk.Disk
	// behavior holds the applied faults. fsyncFault, if not nil, delays or fails fsync.
	behavior   nemesis.Disk
	fsyncFault *disk.Hindrance
	// originals are the files before they were damaged, or nil.
	originals files.Contents
}

// NoDisks returns why the nodes use plain directories, or nil if each has its own disk.
func (c *Cluster) NoDisks() error { return c.noDisks }

// makeDisks mounts a disk for each node, if disks are requested and available.
func (c *Cluster) makeDisks() error {
	if c.noDisks = errNotWanted; !c.config.Disks {
		return nil
	}
	if c.room, c.noDisks = disk.NewRoom(); c.noDisks == nil {
		for _, n := range c.nodes {
			c.noDisks = errors.Join(c.noDisks, c.makeDisk(n))
		}
	}
	if errors.Is(c.noDisks, disk.ErrUnavailable) {
		return c.closeDisks()
	}
	return c.noDisks
}

// makeDisk moves the node's data directory to its own disk.
func (c *Cluster) makeDisk(n *node) (err error) {
	place := n.dir + ".disk"
	if err := os.Mkdir(place, 0o755); err != nil {
		return err
	}
	if n.storage.disk, err = c.room.Make(place); err != nil {
		return errors.Join(err, os.Remove(place))
	}
	n.saved, n.dir = n.dir, filepath.Join(place, "data")
	return nil
}

// withFiles calls action on a node in the mount namespace, with the lock of its storage held.
func (c *Cluster) withFiles(id string, action func(*node) error) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	n.storage.mu.Lock()
	defer n.storage.mu.Unlock()
	return c.inMounts(func() error { return action(n) })
}

// inMounts calls action in the mount namespace that has the data directories.
func (c *Cluster) inMounts(action func() error) error {
	if c.room == nil {
		return action()
	}
	return c.room.Do(action)
}

// closeDisks copies the data directories off the disks and removes the disks. All processes must
// have exited.
func (c *Cluster) closeDisks() error {
	if c.room == nil {
		return nil
	}
	var problems []error
	for _, n := range c.nodes {
		if n.storage.disk != nil {
			problems = append(problems, c.closeDisk(n))
		}
	}
	problems = append(problems, c.room.Close())
	c.room = nil
	return errors.Join(problems...)
}

func (c *Cluster) closeDisk(n *node) error {
	copied := c.room.Do(func() error {
		err := os.CopyFS(n.saved, os.DirFS(n.dir))
		if errors.Is(err, os.ErrNotExist) {
			return nil // the node never ran
		}
		return err
	})
	closed := n.storage.disk.Close()
	n.storage.disk = nil
	place := filepath.Dir(n.dir)
	n.dir = n.saved
	return errors.Join(copied, closed, os.Remove(place))
}

// SupportsDisk returns an error if disks cannot have the given behavior on this machine.
func (c *Cluster) SupportsDisk(behavior nemesis.Disk) error {
	var problems []error
	if behavior.Dead || behavior.Full || behavior.Hung {
		problems = append(problems, c.noDisks)
	}
	if behavior.Hung {
		problems = append(problems, disk.CanFreeze())
	}
	if behavior.FailedFlushes || behavior.Delay > 0 {
		problems = append(problems, disk.CanHinder())
	}
	return errors.Join(problems...)
}

// Hindered counts the failed or delayed fsync calls, the threads seen blocked on a hung disk, and
// the processes that exited because of a fault.
func (c *Cluster) Hindered() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.hindered
}

// SetDisk sets the behavior of a node's disk until the next call. While the disk fails, and for 20
// s afterwards, the node's process may exit with status 1; a slow disk is not a failure. Reviving a
// dead disk kills the node.
func (c *Cluster) SetDisk(id string, behavior nemesis.Disk) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	s := &n.storage
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := c.setDisk(n, behavior); err != nil {
		return fmt.Errorf("disk of node %s: %w", id, err)
	}
	return nil
}

func (c *Cluster) setDisk(n *node, behavior nemesis.Disk) error {
	s := &n.storage
	failing := behavior.Dead || behavior.Full || behavior.Hung || behavior.FailedFlushes
	if failing {
		c.noteFailing(n, true)
	}
	// Fail the disk first, so that no fsync succeeds between two faults.
	if behavior.Dead && !s.behavior.Dead {
		s.behavior.Dead = true
		if err := s.disk.ShutDown(); err != nil {
			return err
		}
	}
	if err := c.undoFaults(n, behavior.Dead); err != nil {
		return err
	}
	if !failing {
		c.noteFailing(n, false)
	}
	return c.applyFaults(n, behavior)
}

// applyFaults applies all faults except Dead. It records only those that took effect and need to be
// undone.
func (c *Cluster) applyFaults(n *node, behavior nemesis.Disk) error {
	s := &n.storage
	var err error
	if behavior.FailedFlushes || behavior.Delay > 0 {
		err = c.faultFsync(n, disk.Flushes{Fail: behavior.FailedFlushes, Delay: behavior.Delay})
	}
	if err == nil && behavior.Full {
		err = s.disk.Fill()
		s.behavior.Full = true
	}
	if err == nil && behavior.Hung {
		err = s.disk.Freeze()
		s.behavior.Hung = err == nil
	}
	return err
}

// undoFaults undoes the disk's faults, except Dead if staysDead is set. A fault that cannot be undone
// stays recorded.
func (c *Cluster) undoFaults(n *node, staysDead bool) error {
	s := &n.storage
	var problems []error
	if s.fsyncFault != nil {
		touched, err := s.fsyncFault.End()
		s.fsyncFault = nil
		c.addHindered(touched)
		problems = append(problems, err)
	}
	if s.behavior.Hung {
		if pid := c.pid(n); pid != 0 {
			c.addHindered(disk.Waiting(pid))
		}
		s.behavior.Hung = false
		problems = append(problems, s.disk.Thaw())
	}
	if s.behavior.Full {
		problems = append(problems, s.disk.Free())
		s.behavior.Full = false
	}
	if s.behavior.Dead && !staysDead {
		err := c.Kill(n.id)
		if err == nil {
			err = s.disk.Replug()
		}
		s.behavior.Dead = err != nil
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// faultFsync injects fsync faults into the node's current process.
func (c *Cluster) faultFsync(n *node, flushes disk.Flushes) error {
	pid := c.pid(n)
	if pid == 0 {
		return nil
	}
	fsyncFault, err := disk.Hinder(pid, flushes)
	if err != nil && c.pid(n) != pid {
		return nil // the process has exited
	}
	n.storage.fsyncFault = fsyncFault
	return err
}

func (c *Cluster) addHindered(count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.hindered += uint64(count)
}

// noteFailing records whether the node's disk fails, which allows its process to exit.
func (c *Cluster) noteFailing(n *node, failing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n.storage.failing.Store(failing)
	if n.process != nil {
		n.process.excuse.Disk(failing)
	}
}

// pid returns the node's process ID, or 0 if it is stopped.
func (c *Cluster) pid(n *node) int {
	present, _ := c.processes(n)
	if present == nil {
		return 0
	}
	return present.command.Process.Pid
}

// CanDamage returns nil, because files can be changed on every system.
func (c *Cluster) CanDamage() error { return nil }

// Files returns the sorted, slash-separated paths of the files in a node's data directory.
func (c *Cluster) Files(id string) ([]string, error) {
	var found files.Contents
	err := c.withFiles(id, func(n *node) (err error) {
		found, err = files.Read(n.dir)
		return err
	})
	return slices.Sorted(maps.Keys(found)), err
}

// Damage replaces the content of a stopped node's file with the result of change. If change is nil,
// it removes the file or directory. Until Repair, or until the node opens the directory anyway,
// each new process may exit with status 1, at once or when it encounters the damage. Damage to the
// history of changes allows no exit and is not repaired.
func (c *Cluster) Damage(id, name string, change func([]byte) []byte) error {
	return c.withFiles(id, func(n *node) (err error) {
		if s := &n.storage; s.originals == nil && !files.InHistory(name) {
			if s.originals, err = files.Read(n.dir); err != nil {
				return err
			}
			s.damaged.Store(true)
		}
		path := filepath.Join(n.dir, filepath.FromSlash(name))
		if change == nil {
			return os.RemoveAll(path)
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, change(content), 0o600)
	})
}

// Cut truncates all files of a running node to two pages. Through a memory map, that looks like a
// disk with read errors. It fails unless the node responds within 1 s.
func (c *Cluster) Cut(id string) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if opened, err := c.awaitResponse(ctx, n); !opened {
		return errors.Join(err, fmt.Errorf("node %s did not open its data directory", id))
	}
	return c.inMounts(func() error { return filepath.WalkDir(n.dir, truncate) })
}

// truncate truncates a file to two pages. It ignores files that have disappeared.
func truncate(path string, _ fs.DirEntry, _ error) error {
	left := int64(2 * os.Getpagesize())
	file, err := os.Stat(path)
	if err == nil && file.Mode().IsRegular() && file.Size() > left {
		err = os.Truncate(path, left)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Repair restores a stopped node's files to their state before the first Damage. It does nothing if
// the node has opened its data directory since.
func (c *Cluster) Repair(id string) error {
	return c.withFiles(id, func(n *node) error {
		if n.storage.originals == nil {
			return nil
		}
		err := errors.Join(os.RemoveAll(n.dir), n.storage.originals.Restore(n.dir))
		if err == nil {
			n.storage.acceptLocked()
		}
		return err
	})
}

// acceptLocked discards the originals, so that the damage stays.
func (s *storage) acceptLocked() {
	if s.originals != nil {
		s.originals = nil
		s.damaged.Store(false)
	}
}
