// Package raftnet is the raft.Transport of a node. It checks the RPCs that pass between
// hashicorp/raft and its peers, and lets the node inject its own.
package raftnet

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/raftstate"
	"example.com/gstate/cluster/internal/storage"
)

// Options configures a Transport.
type Options struct {
	Stream  raft.StreamLayer
	Raft    *raftstate.Ref
	Stores  *storage.Stores
	Members *membership.View
	Voting  *membership.Eligibility
	// CheckDisk returns the reason that this node cannot store entries, or nil.
	CheckDisk func() error
	// WarnAfter is how long a member may be unreachable before that is logged.
	WarnAfter       time.Duration
	Log, RaftLogger hclog.Logger
}

// Transport runs raft.NetworkTransport over the node's port, with three additions. The node can
// inject its own RPCs, such as commit notifications. RPCs and elections are checked against the
// stores. Heartbeats reach Raft in sequence with all other RPCs.
//
// Members are addressed by ID; package transport resolves the current address on each dial.
type Transport struct {
	*raft.NetworkTransport
	opt      Options
	requests chan raft.RPC
	peers    *peerTracker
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

// New returns a transport that passes nothing to Raft until Run is called.
func New(opt Options) *Transport {
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:                opt.Stream,
			ServerAddressProvider: byID{},
			MaxPool:               raftConns,
			Timeout:               raftIOTimeout,
			MaxRPCsInFlight:       rpcsInFlight,
			Logger:                opt.RaftLogger,
		}),
		opt:        opt,
		requests:   make(chan raft.RPC),
		peers:      &peerTracker{log: opt.Log, warnAfter: opt.WarnAfter},
		heartbeats: make(chan raft.RPC, 1),
		newerTerms: make(chan uint64, 1),
	}
}

// byID makes Raft use member IDs as addresses.
type byID struct{}

// ServerAddr implements raft.ServerAddressProvider.
func (byID) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

// Run forwards requests from the network to Raft until ctx is done.
func (t *Transport) Run(ctx context.Context) {
	var skipping sync.WaitGroup // its goroutines exit when their connections close
	defer skipping.Wait()
	for {
		select {
		case request := <-t.NetworkTransport.Consumer():
			switch _, snapshot := request.Command.(*raft.InstallSnapshotRequest); {
			case t.opt.Voting.Probing():
				request.Respond(nil, membership.ErrNotEligible)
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

func (t *Transport) pass(ctx context.Context, request raft.RPC) {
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
func (t *Transport) checkRPC(ctx context.Context, message any) error {
	switch message := message.(type) {
	case *raft.AppendEntriesRequest:
		if len(message.Entries) > 0 {
			if err := t.opt.CheckDisk(); err != nil {
				return err
			}
		}
		if err := cmp.Or(checkAppend(message), t.opt.Stores.Flush(ctx)); err != nil {
			return err
		}
		t.opt.Stores.AdjustAppend(message, t.opt.Raft.AppliedIndex())
	case *raft.InstallSnapshotRequest:
		if err := t.opt.CheckDisk(); err != nil {
			return err
		}
		return storage.CheckConfiguration(message.Configuration)
	case *raft.RequestVoteRequest:
		return cmp.Or(t.checkCandidate(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex), t.checkRepeated(message))
	case *raft.RequestPreVoteRequest:
		return t.checkCandidate(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex)
	case *raft.TimeoutNowRequest:
		if t.opt.Raft.State() != raft.Follower {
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
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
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
		if err == nil || !t.opt.Raft.LeadsIn(args.Term) || !t.opt.Members.Has(string(id)) || t.IsShutdown() {
			return err
		}
		time.Sleep(redialInterval)
	}
}

// bounded returns a copy of message with its entries limited by firstEntries, and its commit index
// limited to the entries on the local disk; see storage.parallelLog.
func (t *Transport) bounded(message *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	bounded := *message
	bounded.Entries = firstEntries(message.Entries)
	bounded.LeaderCommitIndex = t.opt.Stores.DurableCommitIndex(message.LeaderCommitIndex)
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
func (t *Transport) termEnded(term uint64) bool { return t.opt.Raft.CurrentTerm() > term }

// recordContact records the outcome of an RPC, unless this node is stopping or the member was removed.
func (t *Transport) recordContact(id raft.ServerID, index uint64, err error) {
	if !t.IsShutdown() && t.opt.Members.Has(string(id)) {
		t.peers.record(id, index, err)
	}
}
