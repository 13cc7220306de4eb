package raftnet

import (
	"bytes"
	"errors"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
)

// Raft stores a vote in three writes: the new term, the vote's term, and the candidate. Meanwhile the member
// knows no leader and applies nothing. A leader that yields because of its slow disk would lose its leases in
// that time, although the faster voters have decided the election during the first write.
//
// So the second write fails if the term already has a leader. Raft then denies the vote, which is always
// safe. Every vote that Raft grants is still stored first.

var errElectionDecided = errors.New("the term already has a leader")

// StableStore returns the store for Raft's term and vote.
func (t *Transport) StableStore() raft.StableStore { return voteStore{t.opt.Stores.Stable(), t} }

// voteStore refuses to store a vote in an election that is decided.
type voteStore struct {
	raft.StableStore
	transport *Transport
}

func (s voteStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, storage.KeyVoteTerm) && value == s.transport.heartbeatTerm.Load() {
		return errElectionDecided
	}
	return s.StableStore.SetUint64(key, value)
}
