package raftnet

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/pipeline"
	"example.com/gstate/cluster/internal/storage"
)

// streamRetryInterval is how long a member is sent single RPCs after a stream to it could not be
// opened, and how long an open stream waits for Raft. Raft asks at least every half second.
const streamRetryInterval = time.Second

// pipelines holds the leader's pipeline to each member.
type pipelines struct {
	sync.Mutex
	open map[raft.ServerID]*pipeline.Sender
	// dialing has a channel for each member whose stream is being opened, which delivers that stream.
	dialing map[raft.ServerID]chan net.Conn
}

// AppendEntriesPipeline implements raft.Transport. Raft calls it after each successful RPC until it
// succeeds. It does not wait for the stream to open, which takes two round trips or a dial timeout,
// because Raft sends the member no entries during the call.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &t.pipelines
	p.Lock()
	defer p.Unlock()
	if p.dialing[id] == nil && t.opt.MayPipeline() {
		opened := make(chan net.Conn)
		p.dialing[id] = opened
		t.opt.Tasks.Go(func(ctx context.Context) { t.dialPipeline(ctx, id, opened) })
	}
	var conn net.Conn
	select {
	case conn = <-p.dialing[id]:
	default:
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	sender := pipeline.NewSender(conn, pipeline.Options{
		Leader:   leaderState{t.opt.Stores.Logs(), t.opt.Stores, t},
		Timeout:  raftIOTimeout,
		OnStored: func(index uint64) { t.recordContact(id, index, nil) },
	})
	p.open[id] = sender
	return registeredSender{sender, p, id}, nil
}

// dialPipeline opens a stream to a member and sends it on opened. It closes a stream that Raft does
// not take, for example because this node no longer leads.
func (t *Transport) dialPipeline(ctx context.Context, id raft.ServerID, opened chan<- net.Conn) {
	defer func() {
		t.pipelines.Lock()
		defer t.pipelines.Unlock()
		delete(t.pipelines.dialing, id)
	}()
	conn, err := t.opt.DialPipeline(ctx, string(id))
	ctx, cancel := context.WithTimeout(ctx, streamRetryInterval)
	defer cancel()
	if err != nil {
		<-ctx.Done() // package transport logs the cause
		return
	}
	select {
	case opened <- conn:
	case <-ctx.Done():
		conn.Close()
	}
}

// registeredSender leaves pipelines.open when Raft closes it.
type registeredSender struct {
	*pipeline.Sender
	all *pipelines
	id  raft.ServerID
}

func (s registeredSender) Close() error {
	s.all.Lock()
	if s.all.open[s.id] == s.Sender {
		delete(s.all.open, s.id)
	}
	s.all.Unlock()
	return s.Sender.Close()
}

// leaderState implements pipeline.Leader.
type leaderState struct {
	raft.LogStore
	*storage.Stores
	transport *Transport
}

func (l leaderState) TermEnded(term uint64) bool { return l.transport.termEnded(term) }

// NotifyCommit sends a commit notification through the pipeline to a member. It returns false if
// there is none for that term, or when ctx is done.
func (t *Transport) NotifyCommit(ctx context.Context, id string, index, term uint64) bool {
	t.pipelines.Lock()
	sender := t.pipelines.open[raft.ServerID(id)]
	t.pipelines.Unlock()
	return sender != nil && sender.Notify(ctx, index, term)
}

// ServePipeline passes a leader's pipelined requests to Raft, until conn fails or ctx is done. They
// go through Run like RPCs, so that none is checked while a snapshot is being installed.
func (t *Transport) ServePipeline(ctx context.Context, leader string, conn net.Conn) {
	responses := make(chan raft.RPCResponse, 1)
	err := pipeline.Serve(conn, leader, func(request *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
		select {
		case t.pipelined <- raft.RPC{Command: request, RespChan: responses}:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		select {
		case response := <-responses:
			result, _ := response.Response.(*raft.AppendEntriesResponse)
			return result, response.Error
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	})
	t.opt.Log.Debug("replication stream ended", "leader", leader, "error", err)
}
