package raftnet

import (
	"context"

	"github.com/hashicorp/raft"
)

// InjectCommit passes Raft an empty AppendEntries request from leader, which states that the entry
// with the given index and term is committed. With index 0 it is a heartbeat. It blocks until Raft
// has handled the request or ctx is done.
func (t *Transport) InjectCommit(ctx context.Context, leader string, index, term uint64) {
	t.inject(ctx, &raft.AppendEntriesRequest{
		RPCHeader:         raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(leader)},
		Term:              term,
		PrevLogEntry:      index,
		PrevLogTerm:       term,
		LeaderCommitIndex: index,
	})
}

// LastEntry returns this node's last entry, after Raft has stored everything received so far. Raft
// handles RPCs in order and ignores one with term 0, so injecting one acts as a barrier.
func (t *Transport) LastEntry(ctx context.Context) (index, term uint64, err error) {
	t.InjectCommit(ctx, "", 0, 0)
	return t.opt.Stores.LastEntry()
}

// Campaign makes this node start an election in which the others vote even though they know a leader.
func (t *Transport) Campaign(ctx context.Context) { t.inject(ctx, timeoutNow()) }

// AskToCampaign makes another voter do as Campaign does. It blocks until the voter responds.
func (t *Transport) AskToCampaign(id string) error {
	return t.TimeoutNow(raft.ServerID(id), raft.ServerAddress(id), timeoutNow(), new(raft.TimeoutNowResponse))
}

func timeoutNow() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
}

// inject passes a locally created RPC to Raft, and returns the response or nil.
func (t *Transport) inject(ctx context.Context, request any) any {
	response, _ := t.ask(ctx, raft.RPC{Command: request})
	return response.Response
}

// ask passes an RPC to Raft and waits for the response. It returns false if ctx is done first.
func (t *Transport) ask(ctx context.Context, request raft.RPC) (raft.RPCResponse, bool) {
	responses := make(chan raft.RPCResponse, 1)
	request.RespChan = responses
	t.pass(ctx, request)
	select {
	case response := <-responses:
		return response, true
	case <-ctx.Done():
		return raft.RPCResponse{}, false
	}
}
