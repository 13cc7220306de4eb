package mirror

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/membership/zones"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/transport"
)

// FollowerOptions configures a Follower.
type FollowerOptions struct {
	component.Env
	Transport *transport.Mirror
	// Addresses returns the configured addresses of members.
	Addresses func(ctx context.Context) ([]string, error)
	Machine   *fsm.Machine
	Known     protocol.Level
	// Zone is the mirror's zone, or empty. Zones gets those of the members.
	Zone  string
	Zones *zones.Table
	// Freshness gets the results of the probes.
	Freshness *readindex.Freshness
	// ReadOverdue, if not nil, reports whether a linearizable read has been waiting for too long.
	ReadOverdue func() bool
	// SetHistory, if not nil, is called with the history in the member's status.
	SetHistory func(history.Reach)
	// Identity is set from the first member that has one, and limits the members that may follow.
	Identity *bootid.Store
	// SetBudgets is called with the member's status, from which Members and Leaders are also kept up to date.
	SetBudgets func(map[string]int64)
	// Limits returns the size of the state for which this mirror has memory, and that which the members allow.
	Limits  func(budgets map[string]int64) (own, cluster int64)
	Account *account.Account
	Load    *load.Meter
}

// Follower is the mirror's side. It follows one member at a time. upstream_switch.go chooses the member,
// and upstream_receive.go applies its feed.
type Follower struct {
	FollowerOptions
	// Applies records the time to apply each batch.
	Applies histogram.Histogram
	// stalls counts the recent attempts to move because the mirror was lagging, and stalledAt is the time
	// of the last. Only the goroutine that seeks uses them and order.
	order     order
	stalls    int
	stalledAt time.Time
	// discovery is the last call of Addresses, or nil. The same goroutine uses it.
	discovery *discovery

	mu struct {
		sync.Mutex
		// upstream is the followed member, or nil.
		upstream *upstream
		// status is the last status of any followed member. updates counts them.
		status  Status
		updates uint64
		// committed is the highest index that a member has reported.
		committed uint64
		moves     uint64
		// lastIndex and lastChecksum identify the last entry that was applied from a feed.
		lastIndex    uint64
		lastChecksum uint32
		// outgrown is set while the cluster's state is too large for this mirror; see checkFits.
		outgrown error
	}
}

// NewFollower returns a follower that is not connected.
func NewFollower(opt FollowerOptions) *Follower {
	return &Follower{FollowerOptions: opt, order: order{opt.Zone, make(map[string]ranking)}}
}

// State describes a follower.
type State struct {
	// Status is the last status of a member. Connected reports whether that member is still followed.
	Status
	Connected bool
	// Problem is the reason that the mirror cannot serve writes and reads, or nil.
	Problem   error
	Committed uint64
	// Moves counts the connections after the first.
	Moves uint64
}

// State returns the follower's state without blocking.
func (f *Follower) State() State {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := State{Status: f.mu.status, Connected: f.mu.upstream != nil, Committed: max(f.mu.committed, f.Machine.State().Index), Moves: max(f.mu.moves, 1) - 1}
	if s.Problem = s.problem(); !s.Connected {
		s.Problem = cmp.Or(f.mu.outgrown, errNoUpstream) // without the addresses, because a readiness probe shows it to anyone
	}
	if _, lagging := f.Freshness.Age(); s.Problem == nil && (lagging || f.ReadOverdue != nil && f.ReadOverdue()) {
		s.Problem = errLagging
	}
	return s
}

var (
	errNoUpstream = errors.New("the mirror is not connected to a member")
	errLagging    = errors.New("the mirror is lagging: its feed or its requests are too slow")
)

// Call implements peer.Caller. The followed member relays the request.
func (f *Follower) Call(ctx context.Context, id string, kind transport.Kind, body []byte) ([]byte, error) {
	f.mu.Lock()
	up := f.mu.upstream
	f.mu.Unlock()
	if up == nil {
		return nil, &transport.CallError{To: id, Kind: kind, Err: errNoUpstream}
	}
	return f.Transport.Call(ctx, up.address, kind, addressed(id, body))
}

// setStatus adopts the status of the followed member. A member that is not ready counts as having no
// leader, so that writes wait and watches that require one end. A lagging member still relays, so the
// mirror keeps its locks.
func (f *Follower) setStatus(up *upstream, status Status) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.upstream != up {
		f.mu.moves, f.mu.outgrown = f.mu.moves+1, nil
	}
	f.mu.upstream, f.mu.status, f.mu.updates = up, status, f.mu.updates+1
	f.Identity.Follow(status.Identity)
	var configuration raft.Configuration
	zoneOf := make(map[string]string)
	for _, member := range status.Members {
		zoneOf[member.ID] = member.Zone
		server := raft.Server{ID: raft.ServerID(member.ID), Address: raft.ServerAddress(member.Address), Suffrage: raft.Nonvoter}
		if member.Voter {
			server.Suffrage = raft.Voter
		}
		configuration.Servers = append(configuration.Servers, server)
	}
	f.Zones.Replace(zoneOf)
	f.Members.SetCommitted(f.mu.updates, configuration)
	f.SetBudgets(status.Budgets)
	if status.History != nil && f.SetHistory != nil {
		f.SetHistory(*status.History)
	}
	if status.NotReady != "" && !status.Lagging {
		status.Leader = ""
	}
	f.Leaders.SetLeader(status.Leader)
}

// setLost records that the feed of the followed member has ended.
func (f *Follower) setLost() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.upstream = nil
	f.Leaders.SetLeader("")
}

// setCommitted records the last committed index of the followed member.
func (f *Follower) setCommitted(index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.committed = max(f.mu.committed, index)
}

// setApplied records the last applied entry.
func (f *Follower) setApplied(entry *raft.Log) {
	checksum := checksumOf(entry)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.lastIndex, f.mu.lastChecksum = entry.Index, checksum
}

// checksumAt returns the checksum of the entry at index, or 0 if that is not the last applied entry.
func (f *Follower) checksumAt(index uint64) uint32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.lastIndex != index {
		return 0
	}
	return f.mu.lastChecksum
}

// probe measures the mirror against the cluster until ctx is done. A read index arrives on the
// connection for requests and its entry on the feed, so a probe tests both, like a write or a read.
// Behind a load balancer they may lead to different members.
func (f *Follower) probe(ctx context.Context) {
	for {
		var index, age uint64
		var sent time.Time
		err := f.Leaders.Retry(ctx, func(leader string) bool {
			ctx, cancel := context.WithTimeout(ctx, f.Freshness.Limit)
			defer cancel()
			sent = time.Now()
			response, err := f.Call(ctx, leader, peer.KindReadIndex, []byte{lastReadIndex})
			if _, rejected := errors.AsType[*transport.RemoteError](err); rejected {
				f.redial()
			}
			return err == nil && peer.DecodeNumbers(response, &index, &age) == nil
		})
		if err == nil {
			_, err = f.Applied.Await(ctx, func(s fsm.State) bool { return s.Index >= index })
		}
		if err != nil {
			return
		}
		f.Freshness.Record(sent.Add(-time.Duration(age) * time.Microsecond))
		ctxutil.Sleep(ctx, max(2*readindex.ProbeInterval-time.Since(sent), minRetry))
	}
}

// redial closes the connection for requests, whose member is cut off, if the feed's member is not.
// A load balancer then gets to choose again.
func (f *Follower) redial() {
	f.mu.Lock()
	up, ready := f.mu.upstream, f.mu.status.NotReady == ""
	f.mu.Unlock()
	if up != nil && ready {
		f.Transport.Disconnect(up.address)
	}
}
