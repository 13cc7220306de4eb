package raftnet

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

var errTakingSnapshot = errors.New("this member is busy taking its own snapshot")

// install handles an InstallSnapshot RPC. A snapshot that is not installed is drained on a
// goroutine tracked by skipping, so that it does not block other RPCs.
func (t *Transport) install(ctx context.Context, request raft.RPC, skipping *sync.WaitGroup) {
	locked := t.opt.Stores.WithSnapshotLock(func() {
		if t.logCoversSnapshot(ctx, request.Command.(*raft.InstallSnapshotRequest)) {
			skipping.Go(func() { discardSnapshot(request, nil) })
		} else if response, ok := t.ask(ctx, request); ok {
			// Until Raft responds it may still be reading the connection, so nothing else may use it.
			request.Respond(response.Response, response.Error)
		}
	})
	if !locked {
		skipping.Go(func() { discardSnapshot(request, errTakingSnapshot) }) // the leader retries
	}
}

// discardSnapshot drains a snapshot before it responds, because the sender reads nothing until then.
func discardSnapshot(request raft.RPC, rejection error) {
	_, err := io.Copy(io.Discard, request.Reader)
	err = errors.Join(rejection, err)
	request.Respond(&raft.InstallSnapshotResponse{Success: err == nil}, err)
}

// logCoversSnapshot reports whether the local log has the snapshot's last entry, and if so commits the log up
// to that entry (Raft paper, figure 13, step 6). hashicorp/raft would instead install the snapshot
// and keep the later entries, but lose the configuration changes among them.
func (t *Transport) logCoversSnapshot(ctx context.Context, snapshot *raft.InstallSnapshotRequest) bool {
	response, ok := t.inject(ctx, &raft.AppendEntriesRequest{
		RPCHeader:         snapshot.RPCHeader,
		Term:              snapshot.Term,
		PrevLogEntry:      snapshot.LastLogIndex,
		PrevLogTerm:       snapshot.LastLogTerm,
		LeaderCommitIndex: snapshot.LastLogIndex,
	}).(*raft.AppendEntriesResponse)
	return ok && response.Success
}

func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, state io.Reader) error {
	if t.termEnded(args.Term) {
		return raft.ErrLeadershipLost
	}
	return t.NetworkTransport.InstallSnapshot(id, target, args, resp, state)
}
