package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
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
// knows of the log; and heartbeats can be stopped for good.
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

	heartbeats struct {
		sync.Mutex
		// stopped ends the fast path of heartbeats, which runs on goroutines
		// that nobody waits for: after the engine is shut down it would write
		// to a closed store.
		stopped bool
		// handled are those that the engine has now.
		handled sync.WaitGroup
	}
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
		requests: make(chan raft.RPC),
		contacts: contacts,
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
	for {
		select {
		case request := <-t.NetworkTransport.Consumer():
			if t.members.newcomer.Load() != nil {
				request.Respond(nil, errUnsettled)
				continue
			}
			t.pass(ctx, request)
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
		if len(message.Entries) > 0 && t.room.full.Load() {
			return errDiskFull
		}
		if err := cmp.Or(checkAppend(message), t.own.settle(ctx)); err != nil {
			return err
		}
		t.log.accept(message, t.engine.Load().AppliedIndex())
	case *raft.InstallSnapshotRequest:
		if t.room.full.Load() {
			return errDiskFull
		}
		return checkConfiguration(message.Configuration)
	case *raft.RequestVoteRequest:
		return t.consider(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex)
	case *raft.RequestPreVoteRequest:
		return t.consider(&message.RPCHeader, message.LastLogTerm, message.LastLogIndex)
	case *raft.TimeoutNowRequest:
		return t.mayStand() // else its new term would depose the leader for nothing
	}
	return nil
}

// errUnsettled is why a member that has just joined elects nobody. It has no vote, but
// may have had one before it lost its folder, and who has missed that would count it: a
// candidate that lacks acknowledged entries could win with the votes of some that have
// forgotten them.
var errUnsettled = errors.New("this member has just joined, and does not know yet what the others have written")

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

// leads reports whether this node still leads in the term.
func (t *raftTransport) leads(term uint64) bool {
	engine := t.engine.Load()
	return engine != nil && engine.State() == raft.Leader && engine.CurrentTerm() == term
}

// errTainted keeps this node from being elected; see snapshotLog.
var errTainted = errors.New("this node's log contradicts its snapshot, and is about to be mended by the leader")

// mayStand returns why this node must not be elected.
func (t *raftTransport) mayStand() error {
	if t.log.tainted() {
		return errTainted
	}
	if t.room.full.Load() {
		return errDiskFull
	}
	last, of, err := t.log.lastEntry()
	if t.members.newcomer.Load() != nil || precedes(of, last, t.stable) {
		return errUnsettled
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	err := t.NetworkTransport.RequestVote(id, target, args, resp)
	t.heard(id, 0, err)
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	err := t.NetworkTransport.RequestPreVote(id, target, args, resp)
	t.heard(id, 0, err)
	return err
}

// heard notes the outcome of a message, unless it failed since this node ends or the
// member was removed.
func (t *raftTransport) heard(id raft.ServerID, index uint64, err error) {
	if !t.IsShutdown() && t.members.has(string(id)) {
		t.contacts.note(id, index, err)
	}
}

// inject lets the engine handle a request of this node's own making.
func (t *raftTransport) inject(ctx context.Context, request any) {
	answer := make(chan raft.RPCResponse, 1)
	t.pass(ctx, raft.RPC{Command: request, RespChan: answer})
	select {
	case <-answer:
	case <-ctx.Done():
	}
}

// SetHeartbeatHandler implements raft.Transport.
func (t *raftTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(heartbeat raft.RPC) {
		if !t.beginHeartbeat() {
			heartbeat.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		defer t.heartbeats.handled.Done()
		if t.members.newcomer.Load() != nil {
			heartbeat.Respond(nil, errUnsettled)
			return
		}
		handle(heartbeat)
	})
}

// beginHeartbeat counts one as handled, unless they are stopped.
func (t *raftTransport) beginHeartbeat() bool {
	t.heartbeats.Lock()
	defer t.heartbeats.Unlock()
	if !t.heartbeats.stopped {
		t.heartbeats.handled.Add(1)
	}
	return !t.heartbeats.stopped
}

// stopHeartbeats refuses all later ones and waits for those under way. One that brings a
// new term waits for the disk.
func (t *raftTransport) stopHeartbeats() {
	t.heartbeats.Lock()
	t.heartbeats.stopped = true
	t.heartbeats.Unlock()
	t.heartbeats.handled.Wait()
}

// consider returns nil if this member may vote for a candidate whose log ends with this
// entry.
func (t *raftTransport) consider(candidate *raft.RPCHeader, term, index uint64) error {
	if !t.members.settled.Load() || precedes(term, index, t.stable) {
		return errUnsettled
	}
	t.introduce(candidate, term, index)
	return nil
}

// introduce lets the engine consider a candidate that is no voter as far as this
// node has heard, if its log is newer than this node's: it may have been made one
// by an entry that did not come here. When those who have that entry are gone, but
// for the candidate, only this vote can make a leader again, and the engine would
// refuse it for ever. Whether the candidate gets it is for Raft's rules to say. One
// that was removed has no newer log, and stays refused.
//
// The engine looks for the candidate's id alone among the voters, and knows it by
// its address else; so it is shown the id of one that is there.
func (t *raftTransport) introduce(candidate *raft.RPCHeader, term, index uint64) {
	configuration := t.members.latest()
	voters := votersOf(configuration)
	if len(voters) == 0 || slices.Contains(voters, string(candidate.ID)) {
		return
	}
	if last, of, err := t.log.lastEntry(); err == nil && (term > of || term == of && index > last) {
		candidate.ID = []byte(voters[0])
	}
}
