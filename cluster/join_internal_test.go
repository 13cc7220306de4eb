package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// dyingStable simulates a crash: it stores only the first left numbers.
type dyingStable struct {
	raft.StableStore
	left int
}

func (s *dyingStable) SetUint64(key []byte, value uint64) error {
	if s.left--; s.left < 0 {
		return nil
	}
	return s.StableStore.SetUint64(key, value)
}

// TestMemberThatDiesWhileItIsAdmittedElectsNoOldLog checks the write order. A member with a stored
// vote participates after a restart, so the entry that admitted it must be stored first.
func TestMemberThatDiesWhileItIsAdmittedElectsNoOldLog(t *testing.T) {
	for stored := range 5 {
		stable := &dyingStable{raft.NewInmemStore(), stored}
		if err := (changed{Leader: "a", Term: 3, Index: 9}).vote(stable); err != nil {
			t.Fatal(err)
		}
		if voted, _ := stable.GetUint64(keyVoteTerm); voted > 0 && !precedes(3, 8, stable) {
			t.Errorf("after %d writes it takes part, and would elect a log without its entry", stored)
		}
	}
}

func TestMemberWhoseAdmissionIsDamagedElectsNobodyAndStops(t *testing.T) {
	var stopped error
	stable := &stableStore{raft.NewInmemStore(), &latch{failed: func(err error) { stopped = err }}}
	if err := (changed{Leader: "a", Term: 3, Index: 9}).vote(stable); err != nil {
		t.Fatal(err)
	}
	sealed, _ := stable.StableStore.Get(keyAdmittedTerm)
	sealed[len(sealed)-1] ^= 1
	if !precedes(3, 8, stable) {
		t.Error("it would elect a log without its entry")
	}
	if !errors.Is(stopped, ErrCorrupt) {
		t.Errorf("it stops with %v", stopped)
	}
}
