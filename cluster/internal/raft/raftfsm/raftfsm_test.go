package raftfsm

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/fsm"
)

type noFeed struct{}

func (noFeed) Committed([]*raft.Log) {}
func (noFeed) Installed(uint64)      {}

// Raft treats an entry as committed once one of two followers has it, but if the leader fails to
// store it, the other follower may become the next leader.
func TestEntryIsAppliedAndAnnouncedOnlyOnceTheLeaderHasStoredIt(t *testing.T) {
	for failure, want := range map[error]uint64{nil: 1, errors.New("broken disk"): 0} {
		synctest.Test(t, func(t *testing.T) {
			stores, entry, finish := storagetest.Queued(t)
			var announced atomic.Uint64
			machine := New(fsm.New(nil), stores, Options{Feed: noFeed{}, Mark: stores.OpenCommitMark("", false, nil), Committed: func(entry *raft.Log) { announced.Store(entry.Index) }})
			go machine.ApplyBatch([]*raft.Log{entry})
			if synctest.Wait(); announced.Load() != 0 || machine.State().Index != 0 {
				t.Error("the entry was announced or applied before it was stored")
			}
			finish <- failure
			if synctest.Wait(); announced.Load() != want || machine.State().Index != want {
				t.Errorf("with failure %v, entry %d was announced and %d applied, want %d", failure, announced.Load(), machine.State().Index, want)
			}
		})
	}
}
