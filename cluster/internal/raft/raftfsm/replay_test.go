package raftfsm

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

func TestRaftCatchesUpWithAReplay(t *testing.T) {
	disk, log := raft.NewInmemStore(), hclog.NewNullLogger()
	stores, err := storage.Open(storage.Options{
		Logs: disk, Stable: disk, Snapshots: raft.NewInmemSnapshotStore(), CachedEntries: 1, IsLeader: func() bool { return false }, Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	var entries []*raft.Log
	for i := range uint64(100) {
		entries = append(entries, &raft.Log{Index: i + 1, Term: 1, Data: protocol.EncodeEntry(nil)})
	}
	if err := stores.Logs().StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	mark := stores.OpenCommitMark("", true, log)
	mark.Advance(entries[79])
	mark.Save()

	mark = stores.OpenCommitMark("", true, log)
	var unconfirmed bool
	f := New(fsm.New(nil), stores, Options{Feed: noFeed{}, Committed: func(*raft.Log) {}, Mark: mark, SetUnconfirmed: func(is bool) { unconfirmed = is }})
	f.ApplyBatch(entries[:10]) // a leader can be faster than the replay
	if complete, err := f.Replay(); !complete || err != nil {
		t.Fatal(complete, err)
	}
	f.ApplyBatch(entries[10:50])
	if !unconfirmed {
		t.Error("entry 50 has confirmed the state of entry 80")
	}
	if _, err := f.Snapshot(); f.State().Index != 80 || !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		t.Errorf("ahead of Raft: entry %d, snapshot error %v; want entry 80 and no snapshot", f.State().Index, err)
	}
	if responses := f.ApplyBatch(entries[50:]); len(responses) != 50 || responses[29] != nil || responses[30].(fsm.Applied).Index != 81 {
		t.Errorf("responses %v; want 50, of which the first 30 are nil", responses)
	}
	if unconfirmed {
		t.Error("the state is still unconfirmed")
	}
	if _, err := f.Snapshot(); f.State().Index != 100 || err != nil {
		t.Errorf("entry %d, snapshot error %v; want entry 100 and a snapshot", f.State().Index, err)
	}
}
