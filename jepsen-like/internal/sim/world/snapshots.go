package world

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// memorySnapshots keeps the last complete snapshot. raft.InmemSnapshotStore alone would replace it
// as soon as the next one is created, so a node that stopped during a transfer could not start again.
type memorySnapshots struct {
	complete atomic.Pointer[raft.InmemSnapshotStore]
}

func newMemorySnapshots() *memorySnapshots {
	s := new(memorySnapshots)
	s.complete.Store(raft.NewInmemSnapshotStore())
	return s
}

func (s *memorySnapshots) List() ([]*raft.SnapshotMeta, error) { return s.complete.Load().List() }

func (s *memorySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return s.complete.Load().Open(id)
}

func (s *memorySnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	next := raft.NewInmemSnapshotStore()
	sink, err := next.Create(version, index, term, members, membersIndex, transport)
	return publishingSink{sink, func() { s.complete.Store(next) }}, err
}

// publishingSink calls publish when its snapshot is complete.
type publishingSink struct {
	raft.SnapshotSink
	publish func()
}

func (s publishingSink) Close() error {
	s.publish()
	return s.SnapshotSink.Close()
}
