package nodes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"example.com/gstate/jepsen-like/disk"
	"example.com/gstate/jepsen-like/files"
	"example.com/gstate/jepsen-like/nemesis"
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
func (c *Cluster) makeDisk(n *node) error {
	place := n.dir + ".disk"
	if err := os.Mkdir(place, 0o755); err != nil {
		return err
	}
	made, err := c.room.Make(place)
	if err != nil {
		return errors.Join(err, os.Remove(place))
	}
	n.storage.disk = made
	n.saved, n.dir = n.dir, filepath.Join(place, "data")
	return nil
}

// enter moves the calling thread, which starts the nodes, into the disks' mount namespace.
func (c *Cluster) enter() error {
	if c.room == nil {
		return nil
	}
	return c.room.Enter()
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
		problems = append(problems, c.thaw(n))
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

// thaw counts the blocked threads and then unfreezes the disk.
func (c *Cluster) thaw(n *node) error {
	waiting := 0
	if pid := c.pid(n); pid != 0 {
		waiting = disk.Waiting(pid)
	}
	c.addHindered(waiting)
	n.storage.behavior.Hung = false
	return n.storage.disk.Thaw()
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
