package raftnet

import (
	"cmp"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/fsm"
)

// The test covers the commit index sent to followers, and the responses to a new leader.
func TestUnwrittenEntriesAreNotReportedToPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores, entry, finish := storagetest.Queued(t)
		transport := &Transport{opt: Options{Stores: stores}}
		if sent := transport.bounded(&raft.AppendEntriesRequest{LeaderCommitIndex: entry.Index}); sent.LeaderCommitIndex != 0 {
			t.Errorf("followers are sent commit index %d", sent.LeaderCommitIndex)
		}
		if commit := (leaderState{Stores: stores}).DurableCommitIndex(entry.Index); commit != 0 {
			t.Errorf("pipelines are given commit index %d", commit)
		}
		response := make(chan raft.RPCResponse, 1)
		go transport.pass(t.Context(), raft.RPC{Command: &raft.AppendEntriesRequest{}, RespChan: response})
		if synctest.Wait(); len(response) > 0 {
			t.Error("a new leader got a response before the write finished")
		}
		broken := errors.New("broken disk")
		finish <- broken
		if err := (<-response).Error; !errors.Is(err, broken) {
			t.Errorf("after a failed write the response is %v", err)
		}
	})
}

func TestMemberWithATaintedLogAsksForNoVotes(t *testing.T) {
	stores := storagetest.Open(t, storage.Options{})
	snapshot, err := fsm.New(nil).Snapshot()
	sink, createErr := stores.Snapshots().Create(1, 1, 2, raft.Configuration{}, 1, nil)
	// The log's entry 1 has term 1, and the snapshot's has term 2.
	if err := errors.Join(err, createErr, stores.Logs().StoreLog(&raft.Log{Index: 1, Term: 1}), snapshot.Persist(sink)); err != nil {
		t.Fatal(err)
	}
	_, content, err := stores.Snapshots().Open(sink.ID())
	if err := cmp.Or(err, stores.Restore(content, func(*raft.SnapshotMeta, fsm.Verified) error { return nil })); err != nil {
		t.Fatal(err)
	}
	member := &Transport{opt: Options{Stores: stores}}
	if err := member.RequestPreVote("b", "b", nil, nil); err != errTainted {
		t.Errorf("before an election: %v", err)
	}
	if err := member.RequestVote("b", "b", nil, nil); err != errTainted {
		t.Errorf("in an election: %v", err)
	}
}
