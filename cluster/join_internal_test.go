package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storagetest"
)

// crashingStable simulates a crash: it stores only the first left numbers.
type crashingStable struct {
	raft.StableStore
	left int
}

func (s *crashingStable) SetUint64(key []byte, value uint64) error {
	if s.left--; s.left < 0 {
		return nil
	}
	return s.StableStore.SetUint64(key, value)
}

// TestCrashDuringJoinAllowsNoVoteForStaleLog checks the write order. A member with a stored
// vote participates after a restart, so the entry that admitted it must be stored first.
func TestCrashDuringJoinAllowsNoVoteForStaleLog(t *testing.T) {
	for stored := range 5 {
		stable := &crashingStable{raft.NewInmemStore(), stored}
		if err := (changeResult{Leader: "a", Term: 3, Index: 9}).storeAdmission(stable); err != nil {
			t.Fatal(err)
		}
		if voted, _ := stable.GetUint64(storage.KeyVoteTerm); voted > 0 && !precedesAdmission(3, 8, stable) {
			t.Errorf("after %d writes it takes part, and would elect a log without its entry", stored)
		}
	}
}

func TestMemberWhoseAdmissionIsDamagedElectsNobodyAndStops(t *testing.T) {
	var stopped error
	raw := raft.NewInmemStore()
	stable := storagetest.Open(t, storage.Options{Stable: raw, OnFailure: func(err error) { stopped = err }}).Stable()
	if err := (changeResult{Leader: "a", Term: 3, Index: 9}).storeAdmission(stable); err != nil {
		t.Fatal(err)
	}
	stored, _ := raw.Get(keyAdmittedTerm)
	stored[len(stored)-1] ^= 1
	if !precedesAdmission(3, 8, stable) {
		t.Error("it would elect a log without its entry")
	}
	if !errors.Is(stopped, ErrCorrupt) {
		t.Errorf("it stops with %v", stopped)
	}
}
