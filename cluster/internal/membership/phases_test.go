package membership_test

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
)

// start returns the eligibility of a member whose log has the given number of entries of term 3.
func start(t *testing.T, entries uint64, admitted bool, initialMembers int) (*membership.Eligibility, *storage.Stores) {
	stores := storagetest.Open(t, storage.Options{})
	for i := range entries {
		if err := stores.Logs().StoreLog(&raft.Log{Index: i + 1, Term: 3, Type: raft.LogNoop}); err != nil {
			t.Fatal(err)
		}
	}
	e, err := membership.NewEligibility(stores, admitted, initialMembers)
	if err != nil {
		t.Fatal(err)
	}
	return e, stores
}

func TestEligibilityPhases(t *testing.T) {
	errDisk := errors.New("disk failed")
	for _, c := range []struct {
		name           string
		entries        uint64
		admitted       bool
		initialMembers int
		// The phase at the start, and after CaughtUp.
		probing, votes, votesLater bool
	}{
		{"no log", 0, false, 3, true, false, false},
		{"only the bootstrap entry", 1, false, 3, true, false, false},
		{"a replicated entry", 2, false, 3, false, true, true},
		{"only initial member", 0, false, 1, false, true, true},
		{"admitted", 0, true, 3, false, false, true},
		{"admitted to a cluster of one", 2, true, 1, false, false, true},
	} {
		e, _ := start(t, c.entries, c.admitted, c.initialMembers)
		check := func(when string, probing, votes bool) {
			if e.Probing() != probing || e.MayVote() != votes || (e.CheckVote(3, 9) == nil) != votes || (e.CheckCampaign() != nil) != probing {
				t.Errorf("%s, %s: Probing %v, MayVote %v, CheckVote %v, CheckCampaign %v", c.name, when, e.Probing(), e.MayVote(), e.CheckVote(3, 9), e.CheckCampaign())
			}
		}
		check("at the start", c.probing, c.votes)
		if err := e.CaughtUp(func() error { return errDisk }); errors.Is(err, errDisk) != c.admitted {
			t.Errorf("%s: CaughtUp with a failing disk = %v", c.name, err)
		}
		check("after a failed persist", c.probing, c.votes)
		if err := e.CaughtUp(func() error { check("during persist", c.probing, c.votes); return nil }); err != nil {
			t.Errorf("%s: CaughtUp = %v", c.name, err)
		}
		check("after CaughtUp", c.probing, c.votesLater)
		e.Admit()
		check("after Admit", false, true)
	}
}

func TestOnlyALogWithTheAdmissionEntryCanWin(t *testing.T) {
	for _, c := range []struct {
		// The admission entry. The candidate's log ends at term 3, index 5.
		term, index uint64
		want        error
	}{{2, 9, nil}, {3, 4, nil}, {3, 5, nil}, {3, 6, membership.ErrNotEligible}, {4, 1, membership.ErrNotEligible}} {
		e, _ := start(t, 5, false, 3)
		if err := e.RecordAdmission("a", c.term, c.index); err != nil {
			t.Fatal(err)
		}
		if vote, campaign := e.CheckVote(3, 5), e.CheckCampaign(); vote != c.want || campaign != c.want {
			t.Errorf("admitted in term %d at %d: CheckVote = %v, CheckCampaign = %v, want %v", c.term, c.index, vote, campaign, c.want)
		}
	}
}

func TestAdmissionCountsAsAVoteForTheLeader(t *testing.T) {
	e, stores := start(t, 0, true, 3)
	err := e.RecordAdmission("a", 7, 9)
	term, _ := stores.Stable().GetUint64(storage.KeyTerm)
	voteTerm, _ := stores.Stable().GetUint64(storage.KeyVoteTerm)
	votedFor, _ := stores.Stable().Get(storage.KeyVotedFor)
	if err != nil || term != 7 || voteTerm != 7 || string(votedFor) != "a" {
		t.Errorf("term %d, voted for %q in term %d, error %v", term, votedFor, voteTerm, err)
	}
}
