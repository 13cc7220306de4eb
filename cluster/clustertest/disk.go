package clustertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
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

// snapshotsKept matches the number of snapshots that a node retains in its data directory.
const snapshotsKept = 2

// snapshot is a stored snapshot.
type snapshot struct {
	meta    raft.SnapshotMeta
	content []byte
}

// snapshots is a disk's raft.SnapshotStore. Unlike raft.InmemSnapshotStore, it does not expose a snapshot
// that was incomplete when the node was killed.
type snapshots struct{ *mount }

func (s snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{disk: s.mount, snapshot: snapshot{meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: members, ConfigurationIndex: membersIndex,
	}}}, nil
}

func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var metas []*raft.SnapshotMeta
	for _, kept := range s.mu.kept {
		meta := kept.meta
		metas = append(metas, &meta)
	}
	return metas, nil
}

func (s snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kept := range s.mu.kept {
		if meta := kept.meta; meta.ID == id {
			return &meta, io.NopCloser(bytes.NewReader(kept.content)), nil
		}
	}
	return nil, nil, fmt.Errorf("no snapshot %q", id)
}

// sink is the raft.SnapshotSink of a snapshot that is being written.
type sink struct {
	disk *mount
	snapshot
}

func (s *sink) ID() string { return s.meta.ID }

func (s *sink) Write(p []byte) (int, error) {
	s.content = append(s.content, p...)
	return len(p), nil
}

func (s *sink) Cancel() error { return nil }

// Close implements raft.SnapshotSink. It makes the snapshot durable and visible.
func (s *sink) Close() error {
	s.meta.Size = int64(len(s.content))
	return s.disk.write(func() error {
		kept := slices.Insert(s.disk.mu.kept, 0, &s.snapshot)
		s.disk.mu.kept = kept[:min(len(kept), snapshotsKept)]
		return nil
	})
}
