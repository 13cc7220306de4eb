package raftnet

import (
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
)

// hashicorp/raft handles heartbeats outside its main loop, so that they do not wait
// for a follower's disk. But heartbeats change the term and the role, and nothing
// orders that with the main loop:
//
//   - A leader deposed by a heartbeat still accepts one write, and stores it in its
//     successor's term, so two different entries have the same index and term.
//   - A heartbeat that arrives while a newer term is being stored overwrites it, so
//     the member votes for a new leader but keeps following the old one.
//
// So heartbeats are answered here, and then queued for the main loop. The response
// only shows that this member is alive: neither commits nor reads depend on it.

// SetHeartbeatHandler implements raft.Transport. Raft's own handler is never called.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(t.handleHeartbeat)
}

// handleHeartbeat responds to a heartbeat and queues it for Raft's main loop. It does not block.
func (t *Transport) handleHeartbeat(request raft.RPC) {
	if !t.opt.Raft.Started() {
		request.Respond(nil, membership.ErrNotEligible)
		return
	}
	if t.opt.Voting.Probing() || !t.trustsSender(request.Command) {
		request.Respond(nil, membership.ErrNoLog)
		return
	}
	term, leaderTerm := t.opt.Raft.CurrentTerm(), request.Command.(*raft.AppendEntriesRequest).Term
	if leaderTerm > term {
		select {
		case t.newerTerms <- leaderTerm:
		default:
		}
	}
	current := leaderTerm >= term
	if current {
		select {
		case t.heartbeats <- raft.RPC{Command: request.Command, RespChan: make(chan raft.RPCResponse, 1)}:
		default: // a heartbeat is already queued, and more will follow
		}
	}
	request.Respond(&raft.AppendEntriesResponse{Term: term, LastLog: t.opt.Raft.LastIndex(), Success: current}, nil)
}

// NewerTerms delivers the terms of heartbeats that are newer than Raft's term.
func (t *Transport) NewerTerms() <-chan uint64 { return t.newerTerms }
