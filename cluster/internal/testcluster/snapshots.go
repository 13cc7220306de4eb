package testcluster

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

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
	return &sink{disk: s.mount, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: members, ConfigurationIndex: membersIndex,
	}}, nil
}

func (s snapshots) List() ([]*raft.SnapshotMeta, error) { return s.Snapshots(), nil }

// Snapshots lists the stored snapshots, newest first.
func (d *Disk) Snapshots() (metas []*raft.SnapshotMeta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, kept := range d.mu.kept {
		meta := kept.meta
		metas = append(metas, &meta)
	}
	return metas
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
