// Package failover starts an election at once when the leader's process has died, or when a quorum has had
// no contact with the leader for the heartbeat timeout.
package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/transport"
)

// A follower normally detects a dead leader by the heartbeat timeout, which is long
// so that load does not cause elections. But if only the leader's process has died, its kernel
// closes connections and refuses new ones immediately. So each member keeps a long poll open to the
// leader. When the poll fails and the next connection is refused:
//
//  1. The member asks all voters, itself included, whether they also find the leader dead and have
//     no newer log. A fault on one link therefore causes no election, and only one of several
//     concurrent requesters wins.
//  2. If a quorum agrees and no voter objects, the member starts an election as in a leadership
//     transfer, in which the others vote although they know a leader.
//
// The election itself is ordinary Raft. If the leader's host is down, the heartbeat timeout
// applies; see silence.go.

// Raft is the part of *raftnet.Transport that a Detector uses.
type Raft interface {
	LastEntry(ctx context.Context) (index, term uint64, err error)
	CurrentTerm() uint64
	UntilSilent() time.Duration
	CanCampaign() bool
	Campaign(ctx context.Context)
}

// Detector watches the leader, and takes part in the choice of its successor.
type Detector struct {
	component.Env
	Raft Raft
	// CheckDisk returns the reason that this node cannot store entries, or nil.
	CheckDisk func() error

	// lastStall is when a silent leader last responded to a probe. Only replaceIfUnreachable uses it.
	lastStall time.Time
	// polls counts the long polls that this node is serving.
	polls atomic.Int64
}

// Run watches the current leader, across leader changes.
func (d *Detector) Run(ctx context.Context) {
	for d.Leaders.AwaitOther(ctx) == nil {
		leader, _, _ := d.Leaders.Current()
		following, cancel := d.Leaders.WhileLeader(ctx, leader)
		var watching sync.WaitGroup
		watching.Go(func() { d.watchSilence(following, leader) })
		d.pollLeader(following, leader)
		watching.Wait()
		cancel()
	}
}

// pollLeader keeps a long poll open to leader until ctx is done.
func (d *Detector) pollLeader(ctx context.Context, leader string) {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		_, err := d.Peers.Call(ctx, leader, peer.KindLivenessPoll, nil)
		if errors.Is(err, transport.ErrConnLost) {
			attempt = 0 // the leader was reachable until now, so reset the backoff
		}
		if errors.Is(err, syscall.ECONNREFUSED) && d.requestFailover(ctx) {
			d.Raft.Campaign(ctx)
		}
		d.Leaders.Backoff(ctx, attempt)
	}
}

// ServeLivenessPoll serves the long poll. It returns when this node stops or the caller
// cancels.
func (d *Detector) ServeLivenessPoll(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	d.polls.Add(1)
	defer d.polls.Add(-1)
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

// Polled reports whether any member has its long poll open to this node, which shows that it can dial this node.
func (d *Detector) Polled() bool { return d.polls.Load() > 0 }

// requestFailover reports whether the voters agree that this node should campaign to replace a dead
// leader.
func (d *Detector) requestFailover(ctx context.Context) bool {
	index, term, err := d.Raft.LastEntry(ctx)
	if err != nil {
		return false
	}
	voters := d.Members.Voters()
	return d.countAgreement(ctx, voters, peer.KindFailover, peer.EncodeNumbers(index, term)) > len(voters)/2
}

// countAgreement sends a request to voters, and returns how many agree, or 0 if one objects.
func (d *Detector) countAgreement(ctx context.Context, voters []string, kind transport.Kind, body []byte) int {
	asking, stop := context.WithTimeout(ctx, d.Scheduling.Stretch(d.HeartbeatTimeout/4)) // some voters may be unreachable
	defer stop()
	results, _ := peer.All(asking, d.Peers, voters, func(ctx context.Context, voter string) error {
		_, err := d.Peers.Call(ctx, voter, kind, body)
		_, rejected := errors.AsType[*transport.RemoteError](err)
		if rejected {
			stop()
		}
		return err
	})
	if errors.Is(asking.Err(), context.Canceled) { // also if a new leader was elected meanwhile
		return 0
	}
	agreed := 0
	for _, err := range results {
		if err == nil {
			agreed++
		}
	}
	return agreed
}

// ServeFailover returns nil if this node agrees that the sender should replace the
// leader. Equal logs are ordered by member ID, and the lowest wins.
func (d *Detector) ServeFailover(ctx context.Context, from string, body []byte) ([]byte, error) {
	var index, term uint64
	if err := peer.DecodeNumbers(body, &index, &term); err != nil {
		return nil, err
	}
	leader, _, _ := d.Leaders.Current()
	if leader == "" {
		return nil, errs.ErrNoLeader // the heartbeat timeout has expired here; an election is running
	}
	if _, err := d.Peers.Call(ctx, leader, peer.KindTerm, nil); !errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("this member cannot confirm that leader %q is down", leader)
	}
	lastIndex, lastTerm, err := d.Raft.LastEntry(ctx)
	if err != nil {
		return nil, err
	}
	newer := cmp.Or(cmp.Compare(lastTerm, term), cmp.Compare(lastIndex, index), cmp.Compare(from, d.Self)) > 0
	if newer && d.CheckDisk() == nil || !slices.Contains(d.Members.Voters(), from) {
		return nil, fmt.Errorf("member %q is not a voter, or has an older log than this member", from)
	}
	return nil, nil
}
