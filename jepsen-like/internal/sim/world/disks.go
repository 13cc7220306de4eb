package world

import (
	"context"
	"errors"
	"syscall"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	disks "example.com/gstate/jepsen-like/overlay/disk"
)

// errInMemory is the reason why some runs have no disk faults.
var errInMemory = errors.New("the nodes store in memory")

// The latency of a sync on a healthy disk.
const (
	leastSync = 100 * time.Microsecond
	mostSync  = 5 * time.Millisecond
)

// SupportsDisk returns nil if the nodes have simulated disks, which support every fault.
func (f *Fleet) SupportsDisk(nemesis.Disk) error {
	if f.Stores == nil {
		return errInMemory
	}
	return nil
}

// SetDisk sets the behavior of a node's disk. Reviving a dead disk kills the node.
func (f *Fleet) SetDisk(id string, disk nemesis.Disk) error {
	store := f.Stores[id]
	if store == nil {
		return nil // memory has no faults
	}
	former := f.note(id, disk)
	if disk.Dead {
		store.Cut()
		return nil
	}
	var err error
	if former.Dead {
		_, lost := store.Restore()
		err = errors.Join(f.Kill(id), lost)
	}
	setFaults(store, disk)
	return err
}

// note records a disk's behavior and returns the previous one. While the disk fails, the node may
// stop.
func (f *Fleet) note(id string, disk nemesis.Disk) (former nemesis.Disk) {
	f.state.Lock()
	defer f.state.Unlock()
	former = f.state.disks[id]
	f.state.disks[id] = disk
	f.state.hung[id] = f.state.hung[id] || disk.Hung
	excuse := f.state.excuses[id]
	excuse.Disk(fails(disk))
	f.state.excuses[id] = excuse
	return former
}

// unlockTime is how long the goroutines that Close has left on a hung disk may take to exit after the disk responds.
const unlockTime = 30 * time.Second

// openWhenUnlocked opens a node. If its disk has hung, it waits for the previous node to unlock the data
// directory. The exit of a real process would unlock it at once, but simulated nodes share one process.
func (f *Fleet) openWhenUnlocked(ctx context.Context, id string) (*cluster.Node, error) {
	f.state.Lock()
	hung := f.state.hung[id]
	f.state.Unlock()
	for deadline := f.Clock() + unlockTime; ; time.Sleep(time.Second) {
		node, err := f.open(ctx, id)
		if err == nil {
			f.state.Lock()
			f.state.hung[id] = f.state.disks[id].Hung
			f.state.Unlock()
		}
		if !hung || !errors.Is(err, cluster.ErrInUse) || ctx.Err() != nil || f.Clock() > deadline {
			return node, err
		}
	}
}

// fails reports whether a node may stop on such a disk.
func fails(disk nemesis.Disk) bool {
	return disk.Dead || disk.Full || disk.Hung || disk.FailedFlushes
}

// setFaults sets the faults of a disk that has power.
func setFaults(store *disks.Disk, disk nemesis.Disk) {
	store.Heal()
	store.Latency(leastSync, mostSync)
	store.Delay(disk.Delay)
	if disk.Full {
		store.Fail(disks.Write, syscall.ENOSPC, disks.Always)
		store.Fail(disks.Names, syscall.ENOSPC, disks.Always)
	}
	if disk.FailedFlushes {
		store.Fail(disks.Sync, syscall.EIO, disks.Always)
	}
	if disk.Hung {
		store.Stall()
	}
}

// Hindered counts the failed or delayed disk operations, and the nodes that stopped because of a
// fault.
func (f *Fleet) Hindered() uint64 {
	f.state.Lock()
	affected := f.state.gaveUp
	f.state.Unlock()
	for _, store := range f.Stores {
		affected += store.Hindered()
	}
	return affected
}
