package disk

import (
	"errors"
	"syscall"
	"time"
)

// Op is a class of operations that can fail.
type Op int

const (
	// Write is writing to a file or changing its size.
	Write Op = iota
	// Sync is fsync and fdatasync.
	Sync
	// Names is creating, renaming and removing files and directories.
	Names
	ops
)

// Always is the count for a fault that lasts until Heal.
const Always = -1

// faults holds a disk's faults. The zero value is a healthy disk without latency.
type faults struct {
	failing [ops]failure
	least   time.Duration
	most    time.Duration
	delay   time.Duration
	// stalled is closed when a stall ends. It is nil without a stall.
	stalled chan struct{}
}

type failure struct {
	err  syscall.Errno
	left int
}

// Fail makes the next operations of a class fail, the given number of times or Always. A write that
// fails with ENOSPC may have written its first sectors. As on Linux, later syncs do not write what
// a failed sync should have.
func (d *Disk) Fail(op Op, err syscall.Errno, times int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.faults.failing[op] = failure{err, times}
}

// Latency makes each sync take a random time between least and most.
func (d *Disk) Latency(least, most time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.faults.least, d.mu.faults.most = least, most
}

// Delay adds a fixed time to each sync.
func (d *Disk) Delay(more time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.faults.delay = more
}

// Hindered returns how many operations have failed, or were delayed by Stall or Delay.
func (d *Disk) Hindered() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.affected
}

// Stall blocks all changes to the disk until Heal or a power cut.
func (d *Disk) Stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.faults.stalled == nil {
		d.mu.faults.stalled = make(chan struct{})
	}
}

// Heal undoes Fail, Latency, Delay and Stall.
func (d *Disk) Heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.endStall()
	d.mu.faults = faults{}
}

// endStall ends a stall. d.mu is held.
func (d *Disk) endStall() {
	if d.mu.faults.stalled != nil {
		close(d.mu.faults.stalled)
		d.mu.faults.stalled = nil
	}
}

// enter waits out the operation's stall and latency, and returns its error with d.mu locked. The
// caller unlocks it. generation identifies the calling process.
func (d *Disk) enter(op Op, generation int) error {
	d.mu.Lock()
	waits := d.mu.faults.stalled != nil || op == Sync && d.mu.faults.delay > 0
	if waits {
		d.mu.affected++
	}
	err := d.pass(op, generation)
	if err != nil && !waits {
		d.mu.affected++
	}
	return err
}

// pass is like enter, but d.mu is already locked.
func (d *Disk) pass(op Op, generation int) error {
	for d.mu.faults.stalled != nil && d.alive(generation) {
		stalled := d.mu.faults.stalled
		d.mu.Unlock()
		<-stalled
		d.mu.Lock()
	}
	var latency time.Duration
	if f := d.mu.faults; op == Sync {
		latency = f.delay + f.least + time.Duration(d.mu.random.Int64N(int64(max(f.most-f.least, 0))+1))
	}
	if latency > 0 && d.alive(generation) {
		d.mu.Unlock()
		time.Sleep(latency)
		d.mu.Lock()
	}
	if !d.alive(generation) {
		return syscall.EIO
	}
	failing := &d.mu.faults.failing[op]
	if failing.left == 0 {
		return nil
	}
	if failing.left > 0 {
		failing.left--
	}
	return failing.err
}

// alive reports whether the disk has had power throughout the generation.
func (d *Disk) alive(generation int) bool {
	return !d.mu.off && generation == d.mu.generation
}

// Lost counts what a power cut lost.
type Lost struct {
	// The numbers of unsynced sectors, name changes and size changes that were lost.
	Sectors, Names, Sizes int
}

// Cut cuts the power. All calls fail until Restore, and those on files that are now open fail
// forever. The files still look unchanged, so that a process that has mapped them can be stopped
// before Restore.
func (d *Disk) Cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.off {
		return
	}
	d.mu.off = true
	d.mu.generation++
	d.endStall()
}

// Restore restores the power after Cut and returns what was lost. A random part of the unsynced
// changes survives: any sectors of each file, and the oldest name changes. No process may have the
// files open or mapped, because changing a mapped file crashes its readers.
func (d *Disk) Restore() (Lost, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.mu.off {
		return Lost{}, nil
	}
	d.mu.lost = Lost{}
	problems := []error{}
	for _, in := range d.mu.inodes {
		kept := d.mu.random.Float64() // the share of this file's unsynced changes that survives
		lost, err := in.revert(func() bool { return d.mu.random.Float64() < kept })
		d.mu.lost.Sectors += lost.Sectors
		d.mu.lost.Sizes += lost.Sizes
		problems = append(problems, err, in.close())
	}
	problems = append(problems, d.forgetNames())
	d.mu.inodes = nil
	d.mu.off = false
	return d.mu.lost, errors.Join(problems...)
}

// forgetNames undoes a random number of the newest unsynced name changes. File systems write those
// in order.
func (d *Disk) forgetNames() error {
	unsynced := d.mu.names.unsynced
	kept := d.mu.random.IntN(len(unsynced) + 1)
	var problems []error
	for i := len(unsynced) - 1; i >= kept; i-- {
		problems = append(problems, unsynced[i].undo())
		d.mu.lost.Names++
	}
	d.commit(d.mu.names.synced + len(unsynced))
	return errors.Join(problems...)
}
