package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/transport"
)

// raftTransport is the engine's own network transport over our port, with some
// additions: requests of this node's own making (commit notices) can be put
// among those from the network; messages and elections respect what snapshotLog
// knows of the log; and heartbeats take their turn with all other messages.
//
// Members are addressed by their ids: transport finds the present address at each
// dial.
type raftTransport struct {
	*raft.NetworkTransport
	requests chan raft.RPC
	log      *snapshotLog
	own      *parallelLog
	stable   raft.StableStore
	contacts *contacts
	members  *membership
	room     *room
	// engine is set when the engine has started.
	engine atomic.Pointer[raft.Raft]
	// heartbeats has room for one that is answered, and that the engine has not seen.
	heartbeats chan raft.RPC
	// later has room for the term of one, if that is after the engine's.
	later chan uint64
}

const (
	// raftConns is how many idle connections to a member the engine keeps:
	// one for votes and one for entries outside the pipeline.
	raftConns = 2
	// raftIOTimeout bounds one message of the engine. It is its own default,
	// which it scales by size for snapshots.
	raftIOTimeout = 10 * time.Second
	// messageBytes is how much of the log goes into one message. A link that
	// carries that in raftIOTimeout, 4 Mbit/s with the greatest command, can
	// bring a member up to date.
	messageBytes = 1 << 20
	// rpcsInFlight is one, which switches the engine's pipelining off: with it
	// a leader that learns of a newer term from an answer, while the next
	// message waits for its place, never ends that replication, and its
	// shutdown waits for it for ever (hashicorp/raft#612). Entries are batches
	// already, so that one message at a time is as fast.
	rpcsInFlight = 1
)

func newRaftTransport(t *transport.Transport, stores *stores, members *membership, room *room, logger hclog.Logger, contacts *contacts) *raftTransport {
	return &raftTransport{
		log:     stores.covered,
		own:     stores.parallel,
		stable:  stores.stable,
		members: members,
		room:    room,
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
		later:      make(chan uint64, 1),
		contacts:   contacts,
	}
}

// byID gives the engine members' ids in the place of their addresses.
type byID struct{}

// ServerAddr implements raft.ServerAddressProvider.
func (byID) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// Consumer implements raft.Transport.
func (t *raftTransport) Consumer() <-chan raft.RPC { return t.requests }

// run passes on the requests from the network until ctx ends.
func (t *raftTransport) run(ctx context.Context) {
	var skipping sync.WaitGroup // ends with the connections
	defer skipping.Wait()
	for {
		select {
		case request := <-t.NetworkTransport.Consumer():
			switch _, snapshot := request.Command.(*raft.InstallSnapshotRequest); {
			case t.members.newcomer.Load() != nil:
				request.Respond(nil, errUnsettled)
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
	if err := t.admit(ctx, request.Command); err != nil {
		request.Respond(nil, err)
		return
	}
	select {
	case t.requests <- request:
	case <-ctx.Done():
		request.Respond(nil, raft.ErrTransportShutdown)
	}
}

// admit prepares a message for the engine, or returns why that must not see it.
func (t *raftTransport) admit(ctx context.Context, message any) error {
	switch message := message.(type) {
	case *raft.AppendEntriesRequest:
		if len(message.Entries) > 0 {
			if err := t.room.refusal(); err != nil {
				return err
			}
		}
		if err := cmp.Or(checkAppend(message), t.own.settle(ctx)); err != nil {
			return err
		}
		t.log.accept(message, t.engine.Load().AppliedIndex())
	case *raft.InstallSnapshotRequest:
		if err := t.room.refusal(); err != nil {
			return err
		}
		return checkConfiguration(message.Configuration)
	case *raft.RequestVoteRequest:
		return cmp.Or(t.consider(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex), t.checkRepeated(message))
	case *raft.RequestPreVoteRequest:
		return t.consider(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex)
	case *raft.TimeoutNowRequest:
		if t.engine.Load().State() != raft.Follower {
			// A candidate would go on storing changes of the members, and count votes as before.
			return errors.New("this member is already the leader or a candidate")
		}
		return t.mayStand() // else its new term would depose the leader for nothing
	}
	return nil
}

// redialPause is how often a leader tries a member that it cannot reach.
const redialPause = 100 * time.Millisecond

// AppendEntries implements raft.Transport. Of a member that does not answer it
// tells the engine only when this node no longer leads, or it was removed: the engine would wait
// longer and longer before it tries again, up to ten seconds, and a member that
// has returned would be of no use for so long.
//
// It sends no more entries than firstEntries says. The engine reads from args
// how far the member is after it, and goes on from there.
func (t *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.over(args.Term) {
		return raft.ErrLeadershipLost
	}
	message := t.bounded(args)
	for {
		err := t.NetworkTransport.AppendEntries(id, target, &message, resp)
		if err == nil {
			args.Entries = message.Entries
		}
		t.heard(id, lastEntry(&message, resp), err)
		if err == nil || !t.leads(args.Term) || !t.members.has(string(id)) || t.IsShutdown() {
			return err
		}
		time.Sleep(redialPause)
	}
}

// bounded returns a message with no more entries than firstEntries says, and no commit of
// what this node's own disk does not have yet: see parallelLog.
func (t *raftTransport) bounded(message *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	bounded := *message
	bounded.Entries = firstEntries(message.Entries)
	bounded.LeaderCommitIndex = t.own.safe(message.LeaderCommitIndex)
	return bounded
}

// firstEntries returns the first of the entries, up to messageBytes, and one at
// least: the engine counts them, and raftIOTimeout is for a message of any
// size.
func firstEntries(entries []*raft.Log) []*raft.Log {
	bytes := 0
	for i, entry := range entries {
		if bytes += len(entry.Data); bytes > messageBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

// over reports whether this node is in a later term. The engine puts messages together
// without a lock, so that parts of one may then be a successor's.
func (t *raftTransport) over(term uint64) bool {
	engine := t.engine.Load()
	return engine != nil && engine.CurrentTerm() > term
}

// leads reports whether this node still leads in the term.
func (t *raftTransport) leads(term uint64) bool {
	engine := t.engine.Load()
	return engine != nil && engine.State() == raft.Leader && engine.CurrentTerm() == term
}

// heard notes the outcome of a message, unless it failed since this node ends or the
// member was removed.
func (t *raftTransport) heard(id raft.ServerID, index uint64, err error) {
	if !t.IsShutdown() && t.members.has(string(id)) {
		t.contacts.note(id, index, err)
	}
}

// inject lets the engine handle a request of this node's own making, and returns its
// answer: nil if there is none.
func (t *raftTransport) inject(ctx context.Context, request any) any {
	answer, _ := t.ask(ctx, raft.RPC{Command: request})
	return answer.Response
}

// ask passes a request on and waits for the answer. It is false when ctx ends before.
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
