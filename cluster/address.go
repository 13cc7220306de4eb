package cluster

import (
	"context"
	"time"
)

// A member that has moved tells the others in two ways. While there is a leader, it
// has the log changed. When so many have moved that there is none, those who know no
// leader look for the others at the addresses of Config.Join, and tell each other
// where they are.

// keepAddress has the log say where this node is.
func (n *Node) keepAddress(ctx context.Context) {
	agreed := "" // the leader that finds this node where Config.Peers says
	for ctx.Err() == nil {
		leader, _, elected := n.leadership.current()
		configuration, _, changed := n.members.committed()
		server, known := serverOf(configuration, n.cfg.ID)
		written := string(server.Address)
		if known && leader != "" && written != n.cfg.Advertise && (written != n.cfg.ID || leader != agreed) {
			_, err := n.change(ctx, change{Action: actMove, Member: n.cfg.ID, Address: n.cfg.Advertise})
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				n.log.Warn("failed to update this member's address in the cluster; retrying", "address", n.cfg.Advertise, "error", err)
				sleep(ctx, joinPause)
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

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// lookForMembers asks at all addresses for joining where the members are, and says
// where this one is. It asks at all of them at once: some may be silent, where members
// were before.
func (n *Node) lookForMembers(ctx context.Context) {
	addresses, _ := n.joinAddresses(ctx)
	answers, _ := askEach(ctx, n, addresses, func(ctx context.Context, address string) admission {
		answer, _ := n.apply(ctx, address, true) // one that does not answer knows no members
		return answer
	})
	for i, answer := range answers {
		if len(answer.Founders) == 0 {
			continue
		}
		if found := foundedBy(n.cfg, answer.Founders).ClusterID; found != n.identity.ClusterID {
			n.log.Error("join address belongs to a different cluster than the data directory", "address", addresses[i], "cluster", found, "folder", n.identity.ClusterID)
			continue
		}
		n.members.hear(answer.Members)
	}
}
