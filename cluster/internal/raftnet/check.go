package raftnet

import (
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/tree"
)

// hashicorp/raft stores whatever a leader sends, and panics on an entry that it
// cannot decode. That would crash the host process, and again at every start, so
// malformed requests are rejected first. Well-formed but false requests are not
// guarded against.

// checkAppend returns an error unless the entries are consecutive and Raft can decode them.
func checkAppend(message *raft.AppendEntriesRequest) error {
	for i, entry := range message.Entries {
		index := message.PrevLogEntry + 1 + uint64(i)
		if entry == nil || entry.Index != index {
			return fmt.Errorf("%w: AppendEntries request lacks entry %d", tree.ErrCorrupt, index)
		}
		switch entry.Type {
		case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		case raft.LogConfiguration:
			if err := storage.CheckConfiguration(entry.Data); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: entry %d from the leader has unknown type %d", tree.ErrCorrupt, index, entry.Type)
		}
	}
	return nil
}
