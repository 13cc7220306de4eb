package cluster

import "github.com/hashicorp/raft"

// The engine would handle heartbeats beside its main loop, so that they do not wait for a
// follower's disk. But they change its term and its role, and nothing orders that with what
// the loop does:
//
//   - A leader that a heartbeat has deposed still takes one write, and stores it in the term
//     of its successor: two different entries have one index and one term.
//   - A heartbeat that comes while a later term is being stored puts its own in the place of
//     that: the member votes for a new leader, and goes on following the old one.
//
// So a heartbeat is answered here, and the main loop gets it in its turn. The answer says no
// more than that this member is there: neither commits nor reads count on it.

// SetHeartbeatHandler implements raft.Transport. The engine's handler is never called.
func (t *raftTransport) SetHeartbeatHandler(func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(t.answerHeartbeat)
}

// answerHeartbeat never waits.
func (t *raftTransport) answerHeartbeat(request raft.RPC) {
	engine := t.engine.Load()
	if engine == nil || t.members.newcomer.Load() != nil {
		request.Respond(nil, errUnsettled)
		return
	}
	term, heard := engine.CurrentTerm(), request.Command.(*raft.AppendEntriesRequest).Term
	if heard > term {
		select {
		case t.later <- heard:
		default:
		}
	}
	present := heard >= term
	if present {
		select {
		case t.heartbeats <- raft.RPC{Command: request.Command, RespChan: make(chan raft.RPCResponse, 1)}:
		default: // one waits already, and more will come
		}
	}
	request.Respond(&raft.AppendEntriesResponse{Term: term, LastLog: engine.LastIndex(), Success: present}, nil)
}
