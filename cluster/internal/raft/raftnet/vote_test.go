package raftnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestChosenCandidateGrantsNoPreVoteDuringItsElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		candidate := &Transport{opt: Options{ElectionTimeout: time.Second}}
		check := func(when string, term uint64, allowed bool) {
			if err := candidate.checkRival(&raft.RequestPreVoteRequest{Term: term}); (err == nil) != allowed {
				t.Errorf("%s the election of term 5, a pre-vote for term %d: %v", when, term, err)
			}
		}
		check("before", 5, true)
		candidate.lastCampaign.Store(&campaign{term: 5, began: time.Now()})
		check("during", 5, false)
		check("during", 6, true)
		time.Sleep(2 * time.Second)
		check("after", 5, true)
	})
}
