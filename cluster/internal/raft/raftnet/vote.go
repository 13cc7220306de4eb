package raftnet

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
)

// This file restricts campaigning and voting beyond the rules of hashicorp/raft.

// errTainted keeps this node from being elected; see storage.snapshotLog.
var errTainted = errors.New("this node's log conflicts with its snapshot; waiting for the leader to repair it")

// mayCampaign returns the reason that this node must not campaign, or nil.
func (t *Transport) mayCampaign() error {
	if t.opt.Stores.Tainted() {
		return errTainted
	}
	if err := t.opt.CheckDisk(); err != nil {
		return err
	}
	return t.opt.Voting.CheckCampaign()
}

func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := cmp.Or(t.mayCampaign(), t.checkReceiver(id)); err != nil {
		return err
	}
	return t.askForVote(id, func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// RequestPreVote begins every campaign, except that of a leadership transfer.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := cmp.Or(t.mayCampaign(), t.checkReceiver(id)); err != nil {
		return err
	}
	if err := t.checkAbstention(); err != nil {
		return err
	}
	return t.askForVote(id, func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// askForVote calls send. After a failure it retries, once for each idle connection that Raft may have.
// Raft sends each request once, on an idle connection if it has one. A restart of the member breaks
// those connections unnoticed, so each of them would cost an election. Vote requests are idempotent.
func (t *Transport) askForVote(id raft.ServerID, send func() error) error {
	began := time.Now()
	err := send()
	for retries := 0; err != nil && retries < raftConns && time.Since(began) < t.opt.ElectionTimeout; retries++ {
		err = send()
	}
	t.recordContact(id, 0, err)
	return err
}

// checkRepeated compares logs for a vote that Raft treats as already granted, where Raft skips the
// comparison. Raft stores a vote's term before the candidate, so a crash in between leaves a vote
// for an earlier term's candidate.
func (t *Transport) checkRepeated(request *raft.RequestVoteRequest) error {
	voted, err := t.opt.Stores.Stable().GetUint64(storage.KeyVoteTerm)
	if err != nil || voted != request.Term {
		return err
	}
	index, term, err := t.opt.Stores.LastEntry()
	if cmp.Or(cmp.Compare(request.LastLogTerm, term), cmp.Compare(request.LastLogIndex, index)) < 0 {
		return errors.New("this member has already voted in that term, and has a newer log than the candidate")
	}
	return err
}

// campaign is an election for which the voters have chosen this node as the only candidate.
type campaign struct {
	term  uint64
	began time.Time
}

// checkRival rejects a pre-vote for the term of this node's campaign. Raft would grant it although this node votes for
// itself, and the sender would then split the vote. The rejection ends with Raft's longest election timer, because a
// sender that has missed the campaign needs the pre-vote to reach that term.
func (t *Transport) checkRival(request *raft.RequestPreVoteRequest) error {
	if own := t.lastCampaign.Load(); own != nil && own.term == request.Term && time.Since(own.began) < 2*t.opt.ElectionTimeout {
		return errors.New("this member is already a candidate in that term")
	}
	return nil
}

// checkCandidate returns nil if this member may vote for a candidate with the given last log entry.
func (t *Transport) checkCandidate(candidate *raft.RPCHeader, term, index uint64) error {
	if err := t.opt.Voting.CheckVote(term, index); err != nil {
		return err
	}
	t.allowUnknownCandidate(candidate, term, index)
	return nil
}

// allowUnknownCandidate lets Raft consider a candidate that is not a voter in the local
// configuration, if its log is newer: an entry that this node lacks may have
// promoted it. If the other members with that entry are gone, only this vote can
// elect a leader, and Raft would deny it forever. The usual voting rules still
// apply. A removed member has no newer log, and is still rejected.
//
// Raft uses the candidate's ID only for the voter check, and its address for
// everything else, so the ID is replaced with that of a known voter.
func (t *Transport) allowUnknownCandidate(candidate *raft.RPCHeader, term, index uint64) {
	voters := t.opt.Members.Voters()
	if len(voters) == 0 || slices.Contains(voters, string(candidate.ID)) {
		return
	}
	if lastIndex, lastTerm, err := t.opt.Stores.LastEntry(); err == nil && (term > lastTerm || term == lastTerm && index > lastIndex) {
		candidate.ID = []byte(voters[0])
	}
}
