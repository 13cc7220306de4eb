package reconfig

import (
	"context"
	"fmt"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/tree"
)

// writeReadmission writes the readmission entry, as the leader. The entry repeats the
// current configuration, so storage.parallelLog writes it to the leader's disk synchronously.
func (m *Manager) writeReadmission(ctx context.Context, c Change) error {
	configuration, index, _ := m.Members.Committed()
	server, known := membership.ServerOf(configuration, c.Member)
	if !known {
		return fmt.Errorf("%w: the cluster has no member %q", tree.ErrNotFound, c.Member)
	}
	m.Members.LearnAddresses(map[string]string{c.Member: c.Address})
	return m.commitStep(ctx, index, moveTo(server.ID, string(server.Address)))
}

// checkInstance rejects a readmission while another process with the member's ID is
// running. Every member that receives the request checks this, because that process
// may be the leader.
func (m *Manager) checkInstance(ctx context.Context, c Change) error {
	if c.Action != Readmit {
		return nil
	}
	// The old address may not respond, and the requester waits only one election timeout.
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout/2)
	defer cancel()
	addresses := m.Members.Addresses(c.Member)
	instances, _ := peer.All(ctx, m.Peers, addresses, func(ctx context.Context, address string) string {
		response, _ := m.Peers.Ask(ctx, address, peer.KindInstance, []byte(c.Member))
		return string(response) // empty if the peer is unreachable or has another ID
	})
	for i, instance := range instances {
		if instance != "" && instance != c.Instance {
			return fmt.Errorf("%w: member %q is already running at %s; stop it first, or give this node a different ID", tree.ErrExists, c.Member, addresses[i])
		}
	}
	return nil
}
