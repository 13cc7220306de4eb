package raftnet

import (
	"time"

	"github.com/hashicorp/raft"
)

// UntilSilent returns how much of Raft's heartbeat timeout is left since the last contact with a leader. The result
// is zero or less once the timeout has expired.
//
// The timeout does not run before the first contact, on a leader, or during an election that ExpectElection has announced.
func (t *Transport) UntilSilent() time.Duration {
	timeout, heartbeat := t.opt.Raft.HeartbeatTimeout(), t.lastHeartbeat.Load()
	if heartbeat == nil || t.opt.Raft.IsLeader() || t.abstention.expected.Load() != nil {
		return timeout
	}
	// Raft's record includes entries and votes, but lacks the heartbeats that arrive while Raft waits for the disk.
	return timeout - min(time.Since(*heartbeat), time.Since(t.opt.Raft.LastContact()))
}

// CanCampaign reports whether this node follows a leader, and is fit to succeed it by Campaign.
func (t *Transport) CanCampaign() bool {
	return t.opt.Raft.State() == raft.Follower && t.opt.Raft.Leader() != "" && t.mayCampaign() == nil && t.checkAbstention() == nil
}

// CurrentTerm returns Raft's current term.
func (t *Transport) CurrentTerm() uint64 { return t.opt.Raft.CurrentTerm() }
