package catchup

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotFlushes is how often a data directory is flushed while a snapshot's files are created.
const snapshotFlushes = 2

// gridSnapshots makes a returning member wait for its disk before it reads a snapshot. The store of clustertest
// flushes only at the end.
type gridSnapshots struct {
	raft.SnapshotStore
	world *gridWorld
	host  string
}

func (s gridSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	var flush time.Duration
	s.world.change(func() {
		if slices.Contains(s.world.lagging, s.host) {
			flush = gridMs(s.world.cell.flush)
		}
	})
	time.Sleep(snapshotFlushes * flush)
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}
