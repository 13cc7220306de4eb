package raftnet

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

var errAwaitingSuccessor = errors.New("this node waits for the election of the leader's successor")

// ExpectElection gives the next election up to d. The candidate waits that long for its votes, and any other
// node does not campaign. Both end early once a later term has a leader. A call replaces the previous one.
func (t *Transport) ExpectElection(d time.Duration, candidate bool) error {
	expected, term := &expectedElection{candidate: candidate, timeout: d}, t.opt.Raft.CurrentTerm()
	t.abstention.expected.Store(expected)
	t.opt.Tasks.Go(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		for lifecycle.Sleep(ctx, t.opt.ElectionTimeout/4) {
			if t.opt.Raft.CurrentTerm() > term && t.opt.Raft.Leader() != "" {
				break
			}
		}
		t.abstention.expected.CompareAndSwap(expected, nil)
		if err := t.updateElectionTimeout(); err != nil {
			t.opt.Log.Warn("failed to restore the election timeout", "error", err)
		}
	})
	return t.updateElectionTimeout()
}

// OpenConnections fills Raft's pool of connections to each voter, in the background. A new leader's first
// entry occupies one connection until the voter has stored it. If the first heartbeat had to wait for a new
// connection to a distant voter, the leader would lose its lease at once.
func (t *Transport) OpenConnections(voters []string) {
	for _, id := range voters {
		for range raftConns {
			t.opt.Tasks.Go(func(context.Context) {
				// Raft ignores a request with term 0. After a failure, the election opens its own connection.
				ignored := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
				_ = t.NetworkTransport.AppendEntries(raft.ServerID(id), raft.ServerAddress(id), &ignored, new(raft.AppendEntriesResponse))
			})
		}
	}
}

// expectedElection holds the arguments of ExpectElection.
type expectedElection struct {
	candidate bool
	timeout   time.Duration
}

// updateElectionTimeout makes Raft's election timeout match the expected election, if any.
func (t *Transport) updateElectionTimeout() error {
	return t.opt.Raft.Reload(func(config *raft.ReloadableConfig) {
		config.ElectionTimeout = t.opt.Raft.ElectionTimeout()
		if expected := t.abstention.expected.Load(); expected != nil && expected.candidate {
			config.ElectionTimeout = max(config.ElectionTimeout, expected.timeout)
		}
	})
}
