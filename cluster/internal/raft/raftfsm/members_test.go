package raftfsm

import (
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/fsm"
)

// A linearizable read returns as soon as the state is published, and its caller may then list the members.
func TestMembersAreKnownWhenTheirEntryIsPublished(t *testing.T) {
	members := membership.NewView(nil, nil)
	var known uint64
	machine := fsm.New(func(fsm.State) { _, known, _ = members.Committed() })
	stores := storagetest.Open(t, storage.Options{})
	entry := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(storage.BootstrapConfiguration([]string{"a"}))}
	if err := stores.Logs().StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	New(machine, stores, Options{Members: members, Feed: noFeed{}, Mark: stores.OpenCommitMark("", false, nil), Committed: func(*raft.Log) {}}).ApplyBatch([]*raft.Log{entry})
	if known != entry.Index {
		t.Errorf("entry %d was published with the configuration of entry %d", entry.Index, known)
	}
}
