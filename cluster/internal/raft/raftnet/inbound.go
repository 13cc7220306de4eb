package raftnet

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/internal/receipts"
	"example.com/gstate/tree"
)

// hashicorp/raft stores whatever a leader sends, and panics on an entry that it
// cannot decode. That would crash the host process, and again at every start, so
// malformed requests are rejected first. Well-formed but false requests are not
// guarded against.

// checkAppend returns an error unless the entries are consecutive and Raft can decode them.
func checkAppend(message *raft.AppendEntriesRequest) error {
	for i, entry := range message.Entries {
		index := message.PrevLogEntry + 1 + uint64(i)
		if entry == nil || entry.Index != index {
			return fmt.Errorf("%w: AppendEntries request lacks entry %d", tree.ErrCorrupt, index)
		}
		switch entry.Type {
		case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		case raft.LogConfiguration:
			if err := storage.CheckConfiguration(entry.Data); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: entry %d from the leader has unknown type %d", tree.ErrCorrupt, index, entry.Type)
		}
	}
	return nil
}

// leaderLacksSnapshot reports whether an RPC proves that the current leader has other entries than this member's
// snapshot. That needs a quorum that has lost committed entries. The member would skip the leader's entries up to
// its snapshot, and apply the later ones to another state.
func (t *Transport) leaderLacksSnapshot(message any) bool {
	var leaderTerm, index, term uint64
	switch message := message.(type) {
	case *raft.InstallSnapshotRequest:
		leaderTerm, index, term = message.Term, message.LastLogIndex, message.LastLogTerm
	case *raft.AppendEntriesRequest:
		leaderTerm, index, term = message.Term, message.PrevLogEntry, message.PrevLogTerm
		covered := t.opt.Stores.SnapshotIndex()
		for _, entry := range message.Entries { // if the last covered entry matches, so do the earlier ones
			if entry == nil || entry.Index != index+1 || entry.Index > covered {
				break
			}
			index, term = entry.Index, entry.Term
		}
	}
	// A deposed leader may have other entries. The term is read last, so that it is not older than the snapshot.
	return t.opt.Stores.ContradictsSnapshot(index, term) && leaderTerm >= t.opt.Raft.CurrentTerm() && t.trustsSender(message)
}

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
		t.lastHeartbeat.Store(new(time.Now()))
		t.heartbeatTerm.Store(leaderTerm)
		select {
		case t.heartbeats <- raft.RPC{Command: request.Command, RespChan: make(chan raft.RPCResponse, 1)}:
		default: // a heartbeat is already queued, and more will follow
		}
	}
	request.Respond(&raft.AppendEntriesResponse{Term: term, LastLog: t.opt.Raft.LastIndex(), Success: current}, nil)
}

// NewerTerms delivers the terms of heartbeats that are newer than Raft's term.
func (t *Transport) NewerTerms() <-chan uint64 { return t.newerTerms }

var errTakingSnapshot = errors.New("this member is busy taking its own snapshot")

// install handles an InstallSnapshot RPC. A snapshot that is not installed is drained on a
// goroutine tracked by skipping, so that it does not block other RPCs.
func (t *Transport) install(ctx context.Context, request raft.RPC, skipping *sync.WaitGroup) {
	request.Reader = readAhead(request.Reader)
	locked := t.opt.Stores.WithSnapshotLock(func() {
		if t.logCoversSnapshot(ctx, request.Command.(*raft.InstallSnapshotRequest)) {
			skipping.Go(func() { discardSnapshot(request, nil) })
		} else if response, ok := t.receiveSnapshot(ctx, request); ok {
			// Until Raft responds it may still be reading the connection, so nothing else may use it.
			request.Respond(response.Response, response.Error)
		}
	})
	if !locked {
		skipping.Go(func() { discardSnapshot(request, errTakingSnapshot) }) // the leader retries
	}
}

// readAhead reads enough of a snapshot to send the first receipt, and returns a reader of the whole snapshot.
// The leader measures the round trip by that receipt, so it must not wait until Raft has created the snapshot's files.
func readAhead(snapshot io.Reader) io.Reader {
	buffered := bufio.NewReaderSize(snapshot, receipts.Bytes)
	_, _ = buffered.Peek(receipts.Bytes) // a later read meets the same error, or the snapshot is short
	return buffered
}

// receiveSnapshot is like ask for an InstallSnapshot RPC, and reports its progress.
func (t *Transport) receiveSnapshot(ctx context.Context, request raft.RPC) (raft.RPCResponse, bool) {
	t.installing.Store(true)
	defer t.installing.Store(false)
	step := t.opt.Steps.Begin("receiving a snapshot from the leader", progress.Bytes, request.Command.(*raft.InstallSnapshotRequest).Size)
	defer step.End()
	step.Finally("installing the leader's snapshot")
	request.Reader = step.Reader(request.Reader)
	return t.ask(ctx, request)
}

// Installing reports whether this member is receiving or loading a leader's snapshot.
func (t *Transport) Installing() bool { return t.installing.Load() }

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

// InjectCommit passes Raft an empty AppendEntries request from leader, which states that the entry
// with the given index and term is committed. With index 0 it is a heartbeat. It blocks until Raft
// has handled the request or ctx is done.
func (t *Transport) InjectCommit(ctx context.Context, leader string, index, term uint64) {
	t.inject(ctx, &raft.AppendEntriesRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(leader),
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
func (t *Transport) Campaign(ctx context.Context) {
	t.lastCampaign.Store(&campaign{term: t.opt.Raft.CurrentTerm() + 1, began: time.Now()})
	if response, _ := t.ask(ctx, raft.RPC{Command: timeoutNow()}); response.Error != nil {
		t.lastCampaign.Store(nil)
	}
}

// AskToCampaign makes another voter do as Campaign does. It blocks until the voter responds.
func (t *Transport) AskToCampaign(id string) error {
	return t.TimeoutNow(raft.ServerID(id), raft.ServerAddress(id), timeoutNow(), new(raft.TimeoutNowResponse))
}

func timeoutNow() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax}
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
