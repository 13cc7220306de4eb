package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"example.com/gstate/transport"
)

// Fast failover. A follower normally detects a dead leader by the heartbeat timeout, which is long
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
// applies.

// watchLeader keeps a long poll open to the current leader, across leader changes.
func (n *Node) watchLeader(ctx context.Context) {
	for n.leadership.awaitOther(ctx, n.cfg.ID) == nil {
		leader, _, _ := n.leadership.current()
		n.pollLeader(ctx, leader)
	}
}

// pollLeader keeps a long poll open to leader until the leader changes.
func (n *Node) pollLeader(ctx context.Context, leader string) {
	ctx, cancel := n.leadership.whileLeads(ctx, leader)
	defer cancel()
	for attempt := 0; ctx.Err() == nil; attempt++ {
		_, err := n.transport.Call(ctx, leader, kindLivenessPoll, nil)
		if errors.Is(err, transport.ErrConnLost) {
			attempt = 0 // the leader was reachable until now, so reset the backoff
		}
		if errors.Is(err, syscall.ECONNREFUSED) && n.requestFailover(ctx) {
			n.raftTransport.inject(ctx, timeoutNow())
		}
		n.pause(ctx, attempt)
	}
}

// serveLivenessPoll serves the long poll. It returns when this node stops or the caller
// cancels.
func (n *Node) serveLivenessPoll(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

// requestFailover reports whether the voters agree that this node should campaign to replace a dead
// leader.
func (n *Node) requestFailover(ctx context.Context) bool {
	index, term, err := n.lastEntry(ctx)
	if err != nil {
		return false
	}
	voters := n.members.voters()
	asking, stop := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout/4) // some voters may be unreachable
	defer stop()
	answers, _ := askEach(asking, n, voters, func(ctx context.Context, voter string) error {
		_, err := n.transport.Call(ctx, voter, kindFailover, encodeNumbers(index, term))
		if _, rejected := errors.AsType[*transport.RemoteError](err); rejected {
			stop()
		}
		return err
	})
	agreed := 0
	for _, answer := range answers {
		if answer == nil {
			agreed++
		}
	}
	rejected := errors.Is(asking.Err(), context.Canceled) // also if a new leader was elected meanwhile
	return !rejected && agreed > len(voters)/2
}

// serveFailover returns nil if this node agrees that the sender should replace the
// leader. Equal logs are ordered by member ID, and the lowest wins.
func (n *Node) serveFailover(ctx context.Context, from string, body []byte) ([]byte, error) {
	var index, term uint64
	if err := decodeNumbers(body, &index, &term); err != nil {
		return nil, err
	}
	leader, _, _ := n.leadership.current()
	if leader == "" {
		return nil, ErrNoLeader // the heartbeat timeout has expired here; an election is running
	}
	if _, err := n.transport.Call(ctx, leader, kindTerm, nil); !errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("this member cannot confirm that leader %q is down", leader)
	}
	last, of, err := n.lastEntry(ctx)
	if err != nil {
		return nil, err
	}
	newer := cmp.Or(cmp.Compare(of, term), cmp.Compare(last, index), cmp.Compare(from, n.cfg.ID)) > 0
	if newer && n.disk.Err() == nil || !slices.Contains(n.members.voters(), from) {
		return nil, fmt.Errorf("member %q is not a voter, or has an older log than this member", from)
	}
	return nil, nil
}

// matchIndexAfter returns this node's last entry, after Raft has stored everything received so far. Raft
// handles RPCs in order and ignores one with term 0, so injecting one acts as a barrier.
func (n *Node) lastEntry(ctx context.Context) (index, term uint64, err error) {
	n.raftTransport.inject(ctx, commitNotice{}.request())
	return n.stores.LastEntry()
}
