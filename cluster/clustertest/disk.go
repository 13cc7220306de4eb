package clustertest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// errKilled is returned by a killed node's disk writes.
var errKilled = errors.New("the node was killed")

// disk holds a node's durable state, which survives restarts.
type disk struct {
	*raft.InmemStore

	mu struct {
		sync.Mutex
		// flush is how long each write takes.
		flush time.Duration
		kept  []*snapshot // newest first
	}
}

func newDisk() *disk { return &disk{InmemStore: raft.NewInmemStore()} }

// slow sets how long each write takes.
func (d *disk) slow(flush time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.flush = flush
}

// mount returns a handle to the disk for one run of a node.
func (d *disk) mount() *mount {
	m := &mount{disk: d}
	m.ctx, m.end = context.WithCancel(context.Background())
	return m
}

// mount is the raft.LogStore and raft.StableStore for one run of a node. After cut, all writes fail.
type mount struct {
	*disk
	ctx context.Context
	end context.CancelFunc
}

// cut simulates a power failure: writes in progress are lost.
func (m *mount) cut() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.end()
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

// flush waits for the disk's flush delay. It creates no timer for a zero delay: in virtual time, Go 1.26
// crashes under the race detector when several goroutines wait on expired timers at once.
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

func (m *mount) SetUint64(key []byte, value uint64) error {
	return m.write(func() error { return m.InmemStore.SetUint64(key, value) })
}
