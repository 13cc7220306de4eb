package cluster

import (
	"cmp"
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// Who may stand for election, and who may be voted for, beyond what the engine looks at.

// errUnsettled is why a member that has just joined elects nobody. It has no vote, but
// may have had one before it lost its folder, and who has missed that would count it: a
// candidate that lacks acknowledged entries could win with the votes of some that have
// forgotten them.
var errUnsettled = errors.New("this member has just joined and has not caught up with the log")

// errTainted keeps this node from being elected; see snapshotLog.
var errTainted = errors.New("this node's log conflicts with its snapshot; waiting for the leader to repair it")

// mayStand returns why this node must not be elected.
func (t *raftTransport) mayStand() error {
	if t.log.tainted() {
		return errTainted
	}
	if err := t.room.refusal(); err != nil {
		return err
	}
	last, of, err := t.log.lastEntry()
	if t.members.newcomer.Load() != nil || precedes(of, last, t.stable) {
		return errUnsettled
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	err := t.NetworkTransport.RequestVote(id, target, args, resp)
	t.heard(id, 0, err)
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	err := t.NetworkTransport.RequestPreVote(id, target, args, resp)
	t.heard(id, 0, err)
	return err
}

// checkRepeated compares the logs where the engine does not: for a vote that it seems to have
// given already. It stores the term of a vote and then the name, so that a crash in between
// leaves a vote for the candidate of an earlier term.
func (t *raftTransport) checkRepeated(request *raft.RequestVoteRequest) error {
	voted, err := t.stable.GetUint64(keyVoteTerm)
	if err != nil || voted != request.Term {
		return err
	}
	index, term, err := t.log.lastEntry()
	if cmp.Or(cmp.Compare(request.LastLogTerm, term), cmp.Compare(request.LastLogIndex, index)) < 0 {
		return errors.New("this member has already voted in that term, and has a newer log than the candidate")
	}
	return err
}

// consider returns nil if this member may vote for a candidate whose log ends with this
// entry.
func (t *raftTransport) consider(candidate *raft.RPCHeader, term, index uint64) error {
	if !t.members.settled.Load() || precedes(term, index, t.stable) {
		return errUnsettled
	}
	t.introduce(candidate, term, index)
	return nil
}

// introduce lets the engine consider a candidate that is no voter as far as this
// node has heard, if its log is newer than this node's: it may have been made one
// by an entry that did not come here. When those who have that entry are gone, but
// for the candidate, only this vote can make a leader again, and the engine would
// refuse it for ever. Whether the candidate gets it is for Raft's rules to say. One
// that was removed has no newer log, and stays refused.
//
// The engine looks for the candidate's id alone among the voters, and knows it by
// its address else; so it is shown the id of one that is there.
func (t *raftTransport) introduce(candidate *raft.RPCHeader, term, index uint64) {
	configuration := t.members.latest()
	voters := votersOf(configuration)
	if len(voters) == 0 || slices.Contains(voters, string(candidate.ID)) {
		return
	}
	if last, of, err := t.log.lastEntry(); err == nil && (term > of || term == of && index > last) {
		candidate.ID = []byte(voters[0])
	}
}
