package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/datadir"
)

// A member that missed its own removal would start elections forever. It cannot rely on its log,
// because a lagging log also has configurations from before the member joined. So a member that has
// had no leader for a while asks the others, and trusts only a response backed by a linearizable
// read.

// watchRemoval stops this node when the cluster has removed it.
func (n *Node) watchRemoval(ctx context.Context) {
	n.exchangeAddresses(ctx)
	for n.awaitLeaderless(ctx) == nil {
		n.exchangeAddresses(ctx)
		if removed := n.askWhetherRemoved(ctx); !removed {
			continue
		}
		if err := n.recordRemoval(); err != nil {
			n.log.Error("failed to record the removal in the data directory", "error", err)
		}
		n.tasks.Fail(fmt.Errorf("%w: %q is no longer a member", ErrRemoved, n.cfg.ID))
		return
	}
}

func (n *Node) recordRemoval() error {
	return n.identity.Update(func(i *datadir.Identity) { i.Removed = true })
}

// awaitLeaderless waits until no leader has been known for about two election rounds.
func (n *Node) awaitLeaderless(ctx context.Context) error {
	timeout := 2 * (n.cfg.HeartbeatTimeout + n.cfg.ElectionTimeout)
	for {
		leader, _, changed := n.leadership.current()
		timer := time.NewTimer(timeout)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
		if again, _, _ := n.leadership.current(); !timer.Stop() && leader == "" && again == "" {
			return nil
		}
	}
}

// askWhetherRemoved asks all other members concurrently, and reports whether any of them confirms
// that this node was removed.
func (n *Node) askWhetherRemoved(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	others := n.others()
	answers := make(chan bool, len(others))
	for _, other := range others {
		asked := n.tasks.Go(func(context.Context) {
			response, err := n.transport.Call(ctx, other, kindMember, []byte(n.cfg.Advertise))
			var member uint64
			answers <- err == nil && decodeNumbers(response, &member) == nil && member == 0
		})
		if !asked {
			return false
		}
	}
	for range others {
		if <-answers {
			return true
		}
	}
	return false
}

// others returns the IDs of all other known members. It includes those learned outside the log,
// because the local log may predate their joining.
func (n *Node) others() []string {
	ids := n.members.learnedIDs()
	for _, server := range n.members.latest().Servers {
		ids = append(ids, string(server.ID))
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == n.cfg.ID })
}

// serveMember reports whether the sender is a member. It does a linearizable read first, because
// the local configuration may be stale. The request carries the sender's address, because a sender
// that has moved may be leaderless only because the leader cannot find it.
func (n *Node) serveMember(ctx context.Context, from string, address []byte) ([]byte, error) {
	if err := checkAddress(string(address)); err != nil {
		return nil, err
	}
	if n.members.has(from) {
		n.members.learnAddresses(map[string]string{from: string(address)})
	}
	if _, err := n.Read(ctx); err != nil {
		return nil, err
	}
	configuration, _, _ := n.members.committed()
	if _, ok := serverOf(configuration, from); ok {
		return encodeNumbers(1), nil
	}
	return encodeNumbers(0), nil
}
