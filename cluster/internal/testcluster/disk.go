package testcluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
)

// errKilled is returned by a killed node's disk writes.
var errKilled = errors.New("the node was killed")

// Disk holds a node's durable state, which survives restarts.
type Disk struct {
	// Logs holds the log and the stable store.
	Logs *raft.InmemStore
	// History holds the history. If it is nil, the history does not survive a restart.
	History *cluster.MemoryHistory
	// WrapSnapshots, if not nil, wraps the snapshot store at each start.
	WrapSnapshots func(raft.SnapshotStore) raft.SnapshotStore

	mu struct {
		sync.Mutex
		// flush is how long each write takes.
		flush time.Duration
		kept  []*snapshot // newest first
		// unmount ends the most recent mount.
		unmount context.CancelFunc
	}
}

// NewDisk returns an empty disk.
func NewDisk() *Disk { return &Disk{Logs: raft.NewInmemStore()} }

// SetFlush sets how long each write takes.
func (d *Disk) SetFlush(flush time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.flush = flush
}

// attach mounts the disk for one run of a node, and sets the node's stores.
func (d *Disk) attach(e *cluster.Engine) {
	m := &mount{Disk: d, InmemStore: d.Logs}
	d.mu.Lock()
	m.ctx, d.mu.unmount = context.WithCancel(context.Background())
	d.mu.Unlock()
	e.Logs, e.Stable, e.Snapshots, e.History = m, m, snapshots{m}, d.History
	if d.WrapSnapshots != nil {
		e.Snapshots = d.WrapSnapshots(e.Snapshots)
	}
}

// cutPower makes all writes of the current run fail, including those in progress.
func (d *Disk) cutPower() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.unmount != nil {
		d.mu.unmount()
	}
}

// mount is the raft.LogStore and raft.StableStore for one run of a node.
type mount struct {
	*Disk
	*raft.InmemStore
	// ctx is cancelled when the power is cut.
	ctx context.Context
}

// write waits for the flush delay and then applies change, unless the node has been killed.
func (m *mount) write(change func() error) error {
	m.flush()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return errKilled
	}
	return change()
}

// flush waits for the disk's flush delay.
func (m *mount) flush() {
	m.mu.Lock()
	delay := m.mu.flush
	m.mu.Unlock()
	if delay <= 0 {
		return
	}
	flushed := time.NewTimer(delay)
	defer flushed.Stop()
	select {
	case <-flushed.C:
	case <-m.ctx.Done():
	}
}

func (m *mount) StoreLog(entry *raft.Log) error { return m.StoreLogs([]*raft.Log{entry}) }

func (m *mount) StoreLogs(entries []*raft.Log) error {
	return m.write(func() error { return m.InmemStore.StoreLogs(entries) })
}

func (m *mount) DeleteRange(first, last uint64) error {
	return m.write(func() error { return m.InmemStore.DeleteRange(first, last) })
}

func (m *mount) Set(key, value []byte) error {
	return m.write(func() error { return m.InmemStore.Set(key, value) })
}

// SetUnflushed is like Set without the flush delay. The write of a killed node is lost without an error.
func (m *mount) SetUnflushed(key, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil
	}
	return m.InmemStore.Set(key, value)
}

func (m *mount) SetUint64(key []byte, value uint64) error {
	return m.write(func() error { return m.InmemStore.SetUint64(key, value) })
}
