package cluster

import (
	"context"

	"example.com/gstate/cluster/internal/lifecycle"
)

// A member announces a new address in two ways. If there is a leader, it updates
// the configuration in the log. If so many members have moved that there is none,
// they find each other through Config.Join and exchange addresses directly.

// advertiseLoop keeps this node's address in the log up to date.
func (n *Node) advertiseLoop(ctx context.Context) {
	agreed := "" // the last leader that accepted this node's address
	for ctx.Err() == nil {
		leader, _, elected := n.leadership.current()
		configuration, _, changed := n.members.committed()
		server, known := serverOf(configuration, n.cfg.ID)
		written := string(server.Address)
		if known && leader != "" && written != n.cfg.Advertise && (written != n.cfg.ID || leader != agreed) {
			_, err := n.requestChange(ctx, memberChange{Action: actMove, Member: n.cfg.ID, Address: n.cfg.Advertise})
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				n.log.Warn("failed to update this member's address in the cluster; retrying", "address", n.cfg.Advertise, "error", err)
				lifecycle.Sleep(ctx, joinRetryInterval)
				continue
			}
			agreed = leader
		}
		select {
		case <-elected:
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// exchangeAddresses exchanges member addresses with all join addresses. It asks them
// concurrently, because stale addresses may time out.
func (n *Node) exchangeAddresses(ctx context.Context) {
	addresses, _ := n.joinAddresses(ctx)
	answers, _ := askEach(ctx, n, addresses, func(ctx context.Context, address string) joinResponse {
		answer, _ := n.requestJoin(ctx, address, true) // a failed request yields no members
		return answer
	})
	for i, answer := range answers {
		if len(answer.InitialMembers) == 0 {
			continue
		}
		if found := n.cfg.identity().WithMembers(answer.InitialMembers).ClusterID; found != n.identity.Initial().ClusterID {
			n.log.Error("join address belongs to a different cluster than the data directory", "address", addresses[i], "cluster", found, "folder", n.identity.Initial().ClusterID)
			continue
		}
		n.members.learnAddresses(answer.Members)
	}
}
