package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/lifecycle"
)

// A leader transfers leadership in these steps (Ongaro's dissertation, 3.10):
//
//  1. It finds a reachable voter that keeps up with the log. Writes continue
//     meanwhile.
//  2. It stops accepting writes, and waits until that voter has the whole log.
//  3. It tells the voter to start an election immediately.
//
// After an election timeout it accepts writes again, whatever the outcome.
// hashicorp/raft's own transfer is not used because it has no such bound: a second
// transfer to a member that stores nothing blocks all writes until that member
// recovers (hashicorp/raft#696).

// transferIfLeader transfers leadership if this node is the leader. It waits at most one election timeout.
func (n *Node) transferIfLeader() {
	if _, own, _ := n.leadership.current(); own.term == 0 || len(n.members.voters()) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(n.tasks.Context(), n.cfg.ElectionTimeout)
	defer cancel()
	if _, err := n.changeAsLeader(ctx, memberChange{Action: actTransfer}); err != nil {
		n.log.Warn("failed to transfer leadership", "error", err)
	}
}

// transfer transfers leadership to the voter to, or to any other voter if to is empty.
func (n *Node) transfer(ctx context.Context, to string) error {
	if to == n.cfg.ID {
		return nil
	}
	voters := n.members.voters()
	if to != "" {
		if !slices.Contains(voters, to) {
			return fmt.Errorf("%w: the cluster has no voter %q", ErrNotFound, to)
		}
		voters = []string{to}
	}
	attempt, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	successor, err := n.successor(attempt, voters)
	if err != nil {
		return err
	}
	if err = n.yield(attempt, successor); err != nil {
		// Let writes proceed for a while before the next attempt blocks them again.
		leading, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
		defer cancel()
		lifecycle.Sleep(leading, n.cfg.ElectionTimeout)
	}
	return err
}

// successor returns the first of the voters to respond and store this node's current last entry.
func (n *Node) successor(ctx context.Context, voters []string) (string, error) {
	ctx, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
	defer cancel()
	goal := n.raft.LastIndex()
	fit := make(chan string, len(voters))
	for _, voter := range voters {
		if voter == n.cfg.ID {
			continue
		}
		n.tasks.Go(func(context.Context) {
			if n.canStore(ctx, voter, goal) == nil {
				fit <- voter
			}
		})
	}
	select {
	case voter := <-fit:
		return voter, nil
	case <-ctx.Done():
		return "", fmt.Errorf("no other voter is reachable and has stored entry %d: %w", goal, context.Cause(ctx))
	}
}

// yield performs steps 2 and 3, and waits until another member leads.
func (n *Node) yield(ctx context.Context, successor string) error {
	leading, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
	defer cancel()
	// The wait is bounded because the pending writes may be blocked on this node's own disk.
	release := n.proposer.hold(leading, n.cfg.ElectionTimeout/4)
	defer release()
	if err := n.raftTransport.peers.await(leading, successor, n.raft.LastIndex()); err != nil {
		return fmt.Errorf("%q has not stored the last entries: %w", successor, err)
	}
	n.tasks.Go(func(context.Context) {
		err := n.raftTransport.TimeoutNow(raft.ServerID(successor), raft.ServerAddress(successor), timeoutNow(), new(raft.TimeoutNowResponse))
		if err != nil {
			n.log.Debug("leadership transfer target did not respond", "member", successor, "error", err)
		}
	})
	return n.leadership.awaitOther(ctx, n.cfg.ID)
}

// timeoutNow returns the RPC that makes a voter start an election in which the others vote even
// though they know a leader.
func timeoutNow() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
}
