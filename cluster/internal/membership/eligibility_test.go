package membership

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/tree"
)

// crashingStable drops all writes after the first left.
type crashingStable struct {
	raft.StableStore
	left int
}

func (s *crashingStable) Set(key, value []byte) error {
	if s.left--; s.left < 0 {
		return nil
	}
	return s.StableStore.Set(key, value)
}

func TestCrashDuringJoinAllowsNoVoteForStaleLog(t *testing.T) {
	for stored := range 6 {
		stores := storagetest.Open(t, storage.Options{Stable: &crashingStable{raft.NewInmemStore(), stored}})
		if err := (&Eligibility{stores: stores}).RecordAdmission("a", 3, 9); err != nil {
			t.Fatal(err)
		}
		restarted, err := NewEligibility(stores, false, 3)
		if err != nil || restarted.MayVote() != (stored == 5) || restarted.CheckVote(3, 8) == nil {
			t.Errorf("after %d writes: may vote %v, for a log without its entry %v, error %v", stored, restarted.MayVote(), restarted.CheckVote(3, 8), err)
		}
	}
}

func TestDamagedAdmissionDeniesVotesAndStopsTheMember(t *testing.T) {
	var stopped error
	raw := raft.NewInmemStore()
	e := &Eligibility{stores: storagetest.Open(t, storage.Options{Stable: raw, OnFailure: func(err error) { stopped = err }})}
	if err := e.RecordAdmission("a", 3, 9); err != nil {
		t.Fatal(err)
	}
	e.Admit()
	stored, _ := raw.Get(keyAdmittedTerm)
	stored[len(stored)-1] ^= 1
	if e.CheckVote(3, 8) == nil {
		t.Error("it would elect a log without its entry")
	}
	if !errors.Is(stopped, tree.ErrCorrupt) {
		t.Errorf("it stops with %v", stopped)
	}
}
