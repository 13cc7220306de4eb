package cluster

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/histogram"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
)

// raftFSM wraps the state machine for Raft. It reports restored snapshots to the log, and
// committed configurations to the membership.
type raftFSM struct {
	*fsm.Machine
	stores  *storage.Stores
	members *membership
	// committed is called with the last entry of each batch, before the batch is applied.
	committed func(*raft.Log)
	// applies records the time to apply each batch.
	applies histogram.Histogram
}

// ApplyBatch implements raft.BatchingFSM. It also records the committed configurations in the
// batch. A leader whose disk has failed applies nothing more.
func (m *raftFSM) ApplyBatch(logs []*raft.Log) []any {
	if err := m.stores.AwaitStored(context.Background(), logs[len(logs)-1].Index); err != nil {
		m.Machine.Stop(err)
	}
	if m.Machine.State().Err == nil {
		m.committed(logs[len(logs)-1])
	}
	began := time.Now()
	responses := m.Machine.ApplyBatch(logs)
	m.applies.ObserveDuration(time.Since(began), 1)
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			m.members.setCommitted(log.Index, raft.DecodeConfiguration(log.Data))
		}
	}
	return responses
}

// Restore implements raft.FSM.
func (m *raftFSM) Restore(source io.ReadCloser) error {
	return m.stores.Restore(source, func(meta *raft.SnapshotMeta, state fsm.Verified) error {
		err := m.Machine.Take(state)
		if err == nil {
			m.members.setCommitted(meta.ConfigurationIndex, meta.Configuration)
		}
		return err
	})
}
