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

// A follower misses its leader when it has heard nothing for the heartbeat timeout.
// That is long, so that a machine under load elects nobody. But when only the process of
// the leader has died, its system says so at once: connections end, and new ones are
// refused. So each member keeps a request open with the leader, and when that is lost
// and the next one refused, it takes these steps:
//
//  1. It asks the voters, itself included, whether the leader is dead for them, too, and
//     their log no newer than its own. So a fault between it and the leader alone elects
//     nobody, and of several that ask at once one is chosen.
//  2. When a majority says yes, and nobody no, it stands for election as after a transfer
//     of leadership: the others vote though they know a leader.
//
// The votes are Raft's own. Where no system answers for the leader, as when its machine
// is gone, the heartbeat timeout counts.

// watchLeader keeps a request open with the leader, whoever it is.
func (n *Node) watchLeader(ctx context.Context) {
	for n.leadership.awaitOther(ctx, n.cfg.ID) == nil {
		leader, _, _ := n.leadership.current()
		n.attend(ctx, leader)
	}
}

// attend keeps a request open with one leader, as long as that is the leader.
func (n *Node) attend(ctx context.Context, leader string) {
	ctx, cancel := n.leadership.whileLeads(ctx, leader)
	defer cancel()
	for attempt := 0; ctx.Err() == nil; attempt++ {
		_, err := n.transport.Call(ctx, leader, kindAttend, nil)
		if errors.Is(err, transport.ErrConnLost) {
			attempt = 0 // it has answered until now
		}
		if errors.Is(err, syscall.ECONNREFUSED) && n.succeeds(ctx) {
			n.raftTransport.inject(ctx, timeoutNow())
		}
		n.pause(ctx, attempt)
	}
}

// serveAttend answers when this node ends, or the other one has another leader.
func (n *Node) serveAttend(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

// succeeds asks whether this node is to stand for election in the place of a leader that
// is dead.
func (n *Node) succeeds(ctx context.Context) bool {
	index, term, err := n.lastEntry(ctx)
	if err != nil {
		return false
	}
	voters := n.members.voters()
	asking, stop := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout/4) // some may be silent
	defer stop()
	answers, _ := askEach(asking, n, voters, func(ctx context.Context, voter string) error {
		_, err := n.transport.Call(ctx, voter, kindSucceed, encodeNumbers(index, term))
		if _, refused := errors.AsType[*transport.RemoteError](err); refused {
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
	refused := errors.Is(asking.Err(), context.Canceled) // or another leads meanwhile
	return !refused && agreed > len(voters)/2
}

// serveSucceed agrees, by returning no error, that another voter takes the leader's place.
// Of equal logs that of the first member by name counts as newer.
func (n *Node) serveSucceed(ctx context.Context, from string, body []byte) ([]byte, error) {
	var index, term uint64
	if err := decodeNumbers(body, &index, &term); err != nil {
		return nil, err
	}
	leader, _, _ := n.leadership.current()
	if leader == "" {
		return nil, ErrNoLeader // the heartbeat timeout is over here, and an election under way
	}
	if _, err := n.transport.Call(ctx, leader, kindTerm, nil); !errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("this member cannot confirm that leader %q is down", leader)
	}
	last, of, err := n.lastEntry(ctx)
	if err != nil {
		return nil, err
	}
	newer := cmp.Or(cmp.Compare(of, term), cmp.Compare(last, index), cmp.Compare(from, n.cfg.ID)) > 0
	if newer && n.room.refusal() == nil || !slices.Contains(n.members.voters(), from) {
		return nil, fmt.Errorf("member %q is not a voter, or has an older log than this member", from)
	}
	return nil, nil
}

// lastEntry returns the last entry that this node has, when the engine has stored what a
// leader had sent: it handles one message after the other, and ignores one of term 0.
func (n *Node) lastEntry(ctx context.Context) (index, term uint64, err error) {
	n.raftTransport.inject(ctx, notice{}.request())
	return n.raftTransport.log.lastEntry()
}
