package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/raftstate"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// raftTransport runs raft.NetworkTransport over the node's port, with three additions. The node can
// inject its own RPCs, such as commit notifications. RPCs and elections are checked against
// SnapshotLog. Heartbeats reach Raft in sequence with all other RPCs.
//
// Members are addressed by ID; package transport resolves the current address on each dial.
type raftTransport struct {
	*raft.NetworkTransport
	requests chan raft.RPC
	stores   *storage.Stores
	peers    *peerTracker
	members  *membership
	disk     *datadir.Space
	raft     *raftstate.Ref
	// heartbeats buffers one heartbeat that has been acknowledged but not yet passed to Raft.
	heartbeats chan raft.RPC
	// newerTerms buffers the term of one heartbeat, if that term is newer than Raft's.
	newerTerms chan uint64
}

const (
	// raftConns is how many idle connections Raft keeps per member: one for votes and one for
	// entries outside the pipeline.
	raftConns = 2
	// raftIOTimeout bounds one Raft RPC. It is Raft's default, which Raft scales by size for
	// snapshots.
	raftIOTimeout = 10 * time.Second
	// messageBytes limits the entry data in one RPC. A member can catch up over any link that
	// carries one RPC within raftIOTimeout, which is 4 Mbit/s for the largest command.
	messageBytes = 1 << 20
	// rpcsInFlight is 1, which disables Raft's pipelining. With pipelining, replication deadlocks
	// if a response reveals a newer term while the next RPC waits for a slot, and shutdown then
	// hangs (hashicorp/raft#612). Entries are already batches, so one RPC at a time is just as
	// fast.
	rpcsInFlight = 1
)

func newRaftTransport(t *transport.Transport, state *raftstate.Ref, stores *storage.Stores, members *membership, disk *datadir.Space, logger hclog.Logger, contacts *peerTracker) *raftTransport {
	return &raftTransport{
		stores:  stores,
		raft:    state,
		members: members,
		disk:    disk,
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:                t.StreamLayer(),
			ServerAddressProvider: byID{},
			MaxPool:               raftConns,
			Timeout:               raftIOTimeout,
			MaxRPCsInFlight:       rpcsInFlight,
			Logger:                logger,
		}),
		requests:   make(chan raft.RPC),
		heartbeats: make(chan raft.RPC, 1),
		newerTerms: make(chan uint64, 1),
		peers:      contacts,
	}
}

// byID makes Raft use member IDs as addresses.
type byID struct{}

// ServerAddr implements raft.ServerAddressProvider.
func (byID) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// Consumer implements raft.Transport.
func (t *raftTransport) Consumer() <-chan raft.RPC { return t.requests }

// run forwards requests from the network to Raft until ctx is done.
func (t *raftTransport) run(ctx context.Context) {
	var skipping sync.WaitGroup // its goroutines exit when their connections close
	defer skipping.Wait()
	for {
		select {
		case request := <-t.NetworkTransport.Consumer():
			switch _, snapshot := request.Command.(*raft.InstallSnapshotRequest); {
			case t.members.bootstrapProbe.Load() != nil:
				request.Respond(nil, errNotCaughtUpToVote)
			case snapshot:
				t.install(ctx, request, &skipping)
			default:
				t.pass(ctx, request)
			}
		case heartbeat := <-t.heartbeats:
			t.pass(ctx, heartbeat)
		case <-ctx.Done():
			return
		}
	}
}

func (t *raftTransport) pass(ctx context.Context, request raft.RPC) {
	if err := t.checkRPC(ctx, request.Command); err != nil {
		request.Respond(nil, err)
		return
	}
	select {
	case t.requests <- request:
	case <-ctx.Done():
		request.Respond(nil, raft.ErrTransportShutdown)
	}
}

// checkRPC validates and adjusts an RPC for Raft. It returns an error if Raft must not see the RPC.
func (t *raftTransport) checkRPC(ctx context.Context, message any) error {
	switch message := message.(type) {
	case *raft.AppendEntriesRequest:
		if len(message.Entries) > 0 {
			if err := t.disk.Err(); err != nil {
				return err
			}
		}
		if err := cmp.Or(checkAppend(message), t.stores.Flush(ctx)); err != nil {
			return err
		}
		t.stores.AdjustAppend(message, t.raft.AppliedIndex())
	case *raft.InstallSnapshotRequest:
		if err := t.disk.Err(); err != nil {
			return err
		}
		return storage.CheckConfiguration(message.Configuration)
	case *raft.RequestVoteRequest:
		return cmp.Or(t.checkCandidate(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex), t.checkRepeated(message))
	case *raft.RequestPreVoteRequest:
		return t.checkCandidate(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex)
	case *raft.TimeoutNowRequest:
		if t.raft.State() != raft.Follower {
			// A candidate would store new configurations, but still count votes by the old one.
			return errors.New("this member is already the leader or a candidate")
		}
		return t.mayCampaign() // otherwise its new term would depose the leader needlessly
	}
	return nil
}

// redialInterval is the interval at which a leader retries an unreachable member.
const redialInterval = 100 * time.Millisecond

// AppendEntries implements raft.Transport. It retries an unreachable member until this node stops
// leading or the member is removed. Given the error, Raft would back off for up to 10 s, and a
// member that has returned would be unusable for that long.
//
// It sends only the entries that firstEntries selects, and truncates args.Entries to match. Raft
// derives the member's next index from args.
func (t *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.termEnded(args.Term) {
		return raft.ErrLeadershipLost
	}
	message := t.bounded(args)
	for {
		err := t.NetworkTransport.AppendEntries(id, target, &message, resp)
		if err == nil {
			args.Entries = message.Entries
		}
		t.recordContact(id, matchIndexAfter(&message, resp), err)
		if err == nil || !t.raft.LeadsIn(args.Term) || !t.members.has(string(id)) || t.IsShutdown() {
			return err
		}
		time.Sleep(redialInterval)
	}
}

// bounded returns a copy of message with its entries limited by firstEntries, and its commit index
// limited to the entries on the local disk; see ParallelLog.
func (t *raftTransport) bounded(message *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	bounded := *message
	bounded.Entries = firstEntries(message.Entries)
	bounded.LeaderCommitIndex = t.stores.DurableCommitIndex(message.LeaderCommitIndex)
	return bounded
}

// firstEntries returns the longest prefix of entries within messageBytes, but at least one entry.
// Raft limits only the number of entries, and raftIOTimeout does not scale with their size.
func firstEntries(entries []*raft.Log) []*raft.Log {
	bytes := 0
	for i, entry := range entries {
		if bytes += len(entry.Data); bytes > messageBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

// termEnded reports whether this node has moved past term. Raft builds RPCs without a lock, so an RPC of
// that term may contain data from a later leader.
func (t *raftTransport) termEnded(term uint64) bool { return t.raft.CurrentTerm() > term }

// recordContact records the outcome of an RPC, unless this node is stopping or the member was removed.
func (t *raftTransport) recordContact(id raft.ServerID, index uint64, err error) {
	if !t.IsShutdown() && t.members.has(string(id)) {
		t.peers.record(id, index, err)
	}
}

// inject passes a locally created RPC to Raft, and returns the response or nil.
func (t *raftTransport) inject(ctx context.Context, request any) any {
	answer, _ := t.ask(ctx, raft.RPC{Command: request})
	return answer.Response
}

// ask passes an RPC to Raft and waits for the response. It returns false if ctx is done first.
func (t *raftTransport) ask(ctx context.Context, request raft.RPC) (raft.RPCResponse, bool) {
	answers := make(chan raft.RPCResponse, 1)
	request.RespChan = answers
	t.pass(ctx, request)
	select {
	case answer := <-answers:
		return answer, true
	case <-ctx.Done():
		return raft.RPCResponse{}, false
	}
}
