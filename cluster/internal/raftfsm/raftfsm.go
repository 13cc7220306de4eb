// Package raftfsm adapts the state machine to hashicorp/raft.
package raftfsm

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/histogram"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
)

// FSM wraps the state machine for Raft. It reports restored snapshots to the stores, and committed
// configurations to the membership view.
type FSM struct {
	*fsm.Machine
	stores    *storage.Stores
	members   *membership.View
	committed func(*raft.Log)
	// Applies records the time to apply each batch.
	Applies histogram.Histogram
}

// New wraps machine. committed is called with the last entry of each batch, before it is applied.
func New(machine *fsm.Machine, stores *storage.Stores, members *membership.View, committed func(*raft.Log)) *FSM {
	return &FSM{Machine: machine, stores: stores, members: members, committed: committed}
}

// ApplyBatch implements raft.BatchingFSM. It also records the committed configurations in the
// batch. A leader whose disk has failed applies nothing more.
func (m *FSM) ApplyBatch(logs []*raft.Log) []any {
	if err := m.stores.AwaitStored(context.Background(), logs[len(logs)-1].Index); err != nil {
		m.Machine.Stop(err)
	}
	if m.Machine.State().Err == nil {
		m.committed(logs[len(logs)-1])
	}
	began := time.Now()
	responses := m.Machine.ApplyBatch(logs)
	m.Applies.ObserveDuration(time.Since(began), 1)
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			m.members.SetCommitted(log.Index, raft.DecodeConfiguration(log.Data))
		}
	}
	return responses
}

// Restore implements raft.FSM.
func (m *FSM) Restore(source io.ReadCloser) error {
	return m.stores.Restore(source, func(meta *raft.SnapshotMeta, state fsm.Verified) error {
		err := m.Machine.Take(state)
		if err == nil {
			m.members.SetCommitted(meta.ConfigurationIndex, meta.Configuration)
		}
		return err
	})
}
