package bootstrap

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// origin describes the cluster that a node belongs to. It is the response to KindOrigin, and the
// content of an announcement. A release that is too old to be a peer omits some fields. Its response still
// counts, because its cluster must not be bootstrapped again, and a copy of its directory must not start.
type origin struct {
	ClusterID string `json:"cluster_id"`
	// Bootstrapped reports that the node has a log, or may vote for a first leader.
	Bootstrapped bool `json:"formed"`
	// HasLeader reports that the node knows a leader.
	HasLeader bool `json:"led"`
	// Identity is the node's claim; see bootid.Store.Claim.
	Identity string `json:"identity,omitempty"`
	// Admitted reports that the node got its log by joining or by readmission.
	Admitted bool `json:"admitted,omitempty"`
	// Instance is the token of the node's process, and Uptime how long that has run.
	Instance string        `json:"instance,omitempty"`
	Uptime   time.Duration `json:"uptime,omitempty"`
	// Accepted is nil until the process has caught up.
	Accepted *acceptance `json:"accepted,omitempty"`
	roster
}

// roster is a cluster's membership, as far as one node knows it.
type roster struct {
	// Index is that of the last committed configuration, or 0 if the node knows none.
	Index uint64 `json:"index,omitempty"`
	// Changed reports that Config.Peers no longer describes the cluster, because a member has
	// joined, left or moved.
	Changed bool     `json:"changed,omitempty"`
	Members []string `json:"members,omitempty"`
	Voters  []string `json:"voters,omitempty"`
	// Addresses also covers the initial members that were removed.
	Addresses map[string]string `json:"addresses,omitempty"`
}

// describe returns this node's origin.
func (s *Starter) describe() origin {
	return origin{
		ClusterID: s.clusterID, Bootstrapped: s.hasLog() || s.Voting.MayVote(), HasLeader: s.Raft.Leader() != "",
		Identity: s.BootID.Claim(), Admitted: s.Voting.WasAdmitted(), roster: s.roster(),
		Instance: s.instance, Uptime: max(time.Since(s.started), 1), Accepted: s.acceptance(),
	}
}

// hasLog reports whether this member has stored anything after the bootstrap entry.
func (s *Starter) hasLog() bool {
	last, _ := s.Stores.LastStored()
	return max(last, s.Stores.SnapshotIndex()) > storage.BootstrapIndex
}

// roster returns the membership in this member's log or, if it has none, the newest that it has
// learned from others.
func (s *Starter) roster() roster {
	if !s.hasLog() {
		return s.probe.state().newest
	}
	_, index, _ := s.Members.Committed()
	latest := s.Members.Latest()
	return roster{
		Index: index, Changed: s.hasChanged(latest), Members: slices.Sorted(slices.Values(membership.IDs(latest))),
		Voters: slices.Sorted(slices.Values(storage.Voters(latest))), Addresses: knownAddresses(s.Members, s.initial, s.Self, s.Advertise),
	}
}

// hasChanged reports whether a configuration differs from the bootstrap entry, which has the initial
// members and their IDs in place of addresses.
func (s *Starter) hasChanged(configuration raft.Configuration) bool {
	differs := func(server raft.Server) bool {
		return string(server.Address) != string(server.ID) || server.Suffrage != raft.Voter || !slices.Contains(s.initial, string(server.ID))
	}
	count := len(configuration.Servers)
	return count > 0 && count != len(s.initial) || slices.ContainsFunc(configuration.Servers, differs)
}

// knownAddresses returns the addresses of the members and of the initial members, by ID.
func knownAddresses(members *membership.View, initial []string, self, advertise string) map[string]string {
	found := make(map[string]string)
	for _, id := range slices.Concat(membership.IDs(members.Latest()), initial) {
		if address, ok := members.Address(id); ok {
			found[id] = address
		}
	}
	found[self] = advertise
	return found
}

// ServeOrigin describes this node to a node of any cluster that asks for it by ID.
func (s *Starter) ServeOrigin(_ context.Context, _ string, id []byte) ([]byte, error) {
	if string(id) != s.Self {
		return json.Marshal(origin{})
	}
	return json.Marshal(s.describe())
}

// askOrigin asks the node id at an address which cluster it belongs to.
func (s *Starter) askOrigin(ctx context.Context, id, address string) (origin, error) {
	return requestOrigin(ctx, s.Peers.Network, s.Self, address, peer.KindOrigin, []byte(id))
}

// requestOrigin sends a request whose response is an origin.
func requestOrigin(ctx context.Context, network transport.Network, self, address string, kind transport.Kind, body []byte) (found origin, err error) {
	response, err := transport.Ask(ctx, network, self, address, kind, body)
	if err == nil {
		err = json.Unmarshal(response, &found)
	}
	return found, err
}

// HasLeader reports whether the node id at an address knows a leader of the cluster clusterID.
func HasLeader(ctx context.Context, network transport.Network, self, id, address, clusterID string) bool {
	found, err := requestOrigin(ctx, network, self, address, peer.KindOrigin, []byte(id))
	return err == nil && found.ClusterID == clusterID && found.HasLeader
}

// atAnyAddress sends a request to all known addresses of the node id concurrently, and returns the
// first response from a node with this cluster's ID.
func (s *Starter) atAnyAddress(ctx context.Context, id string, kind transport.Kind, body []byte) (origin, error) {
	addresses := s.Members.Addresses(id)
	responses := make(chan origin, len(addresses))
	err := fmt.Errorf("%w: %q", transport.ErrNoAddress, id)
	if len(addresses) > 0 {
		err = fmt.Errorf("node %q of this cluster responds at none of %q", id, addresses)
	}
	_, ok := s.Peers.First(ctx, addresses, func(ctx context.Context, address string) error {
		found, failure := requestOrigin(ctx, s.Peers.Network, s.Self, address, kind, body)
		if failure != nil || found.ClusterID != s.clusterID {
			return cmp.Or(failure, err)
		}
		responses <- found
		return nil
	})
	if !ok {
		return origin{}, err
	}
	return <-responses, nil
}

// learnFrom asks the member id for its origin, and records the membership that it reports.
func (s *Starter) learnFrom(ctx context.Context, id string) (origin, error) {
	found, err := s.atAnyAddress(ctx, id, peer.KindOrigin, []byte(id))
	if err == nil {
		s.learn(found)
	}
	return found, err
}

// learnFromAll calls learnFrom for all members concurrently. An unreachable one has the zero origin.
func (s *Starter) learnFromAll(ctx context.Context, ids []string) []origin {
	found, _ := peer.All(ctx, s.Peers, ids, func(ctx context.Context, id string) origin {
		found, _ := s.learnFrom(ctx, id)
		return found
	})
	return found
}

// learn records another node's roster, unless this member has a log and therefore its own.
func (s *Starter) learn(r origin) {
	if r.Index == 0 || s.hasLog() {
		return
	}
	if s.probe.recordRoster(r) {
		addresses := maps.Clone(r.Addresses)
		maps.DeleteFunc(addresses, func(id, address string) bool {
			return id == s.Self || membership.CheckID(id) != nil || membership.CheckAddress(address) != nil
		})
		s.Members.LearnAddresses(addresses)
	}
	if r.Changed {
		s.probe.recordChanged()
	}
}
