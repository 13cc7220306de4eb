package cluster

import (
	"context"
	"io"

	"github.com/hashicorp/raft"
)

// install answers a snapshot of the leader. It waits for one that this node is taking: see
// snapshotLog.alone.
func (t *raftTransport) install(ctx context.Context, request raft.RPC, snapshot *raft.InstallSnapshotRequest) {
	t.log.alone(ctx, func() {
		if t.reaches(ctx, snapshot) {
			_, err := io.Copy(io.Discard, request.Reader)
			request.Respond(&raft.InstallSnapshotResponse{Term: snapshot.Term, Success: true}, err)
			return
		}
		// Without an answer the engine may still read from the connection, which is its alone.
		if answer, ok := t.ask(ctx, request); ok {
			request.Respond(answer.Response, answer.Error)
		}
	})
}

// reaches reports whether this member has the last entry of a snapshot, and lets it apply
// its own log up to there if so (Raft, figure 13, step 6). The engine would install the
// snapshot, keep the entries after it, and forget the changes of the members among them.
func (t *raftTransport) reaches(ctx context.Context, snapshot *raft.InstallSnapshotRequest) bool {
	answer, ok := t.inject(ctx, &raft.AppendEntriesRequest{
		RPCHeader:         snapshot.RPCHeader,
		Term:              snapshot.Term,
		PrevLogEntry:      snapshot.LastLogIndex,
		PrevLogTerm:       snapshot.LastLogTerm,
		LeaderCommitIndex: snapshot.LastLogIndex,
	}).(*raft.AppendEntriesResponse)
	return ok && answer.Success
}

// InstallSnapshot implements raft.Transport.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, state io.Reader) error {
	if t.over(args.Term) {
		return raft.ErrLeadershipLost
	}
	return t.NetworkTransport.InstallSnapshot(id, target, args, resp, state)
}
