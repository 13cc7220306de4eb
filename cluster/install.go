package cluster

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

var errTaking = errors.New("this member is busy taking its own snapshot")

// install answers a snapshot of the leader. One that is not installed is read to its end on
// a goroutine of skipping, so that other messages go on.
func (t *raftTransport) install(ctx context.Context, request raft.RPC, skipping *sync.WaitGroup) {
	if !t.log.alone.TryLock() {
		skipping.Go(func() { skip(request, errTaking) }) // the leader sends it again
		return
	}
	defer t.log.alone.Unlock()
	if t.reaches(ctx, request.Command.(*raft.InstallSnapshotRequest)) {
		skipping.Go(func() { skip(request, nil) })
		return
	}
	// Without an answer the engine may still read from the connection, which is its alone.
	if answer, ok := t.ask(ctx, request); ok {
		request.Respond(answer.Response, answer.Error)
	}
}

// skip reads a snapshot for nothing: its sender listens only then.
func skip(request raft.RPC, refusal error) {
	_, err := io.Copy(io.Discard, request.Reader)
	err = errors.Join(refusal, err)
	request.Respond(&raft.InstallSnapshotResponse{Success: err == nil}, err)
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
