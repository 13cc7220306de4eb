package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/reconfig"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// JoinClient sends join requests. It needs no open transport, because the response determines the
// cluster ID with which the transport is opened. The fields are those of cluster.Config.
type JoinClient struct {
	Self, Cluster, Advertise, JoinToken string
	Addresses                           []string
	Discover                            func(ctx context.Context) ([]string, error)
	Network                             transport.Network
	Log                                 hclog.Logger
}

// JoinRequest is a join request.
type JoinRequest struct {
	Cluster string `json:"cluster"`
	ID      string `json:"id"`
	Address string `json:"address"`
	Token   string `json:"token"`
	// Member is set by an existing member that only wants the others' addresses.
	Member bool `json:"member,omitempty"`
}

// JoinResponse is the response to a join request.
type JoinResponse struct {
	reconfig.Result
	// InitialMembers are the initial members' IDs, from which the cluster ID is derived.
	InitialMembers []string `json:"founders,omitempty"`
	// Members maps member IDs to addresses, which the new member needs until it has
	// the log.
	Members map[string]string `json:"members,omitempty"`
}

// retryInterval is the delay between two rounds of join requests, probes or readmission requests.
const retryInterval = time.Second

// Join adds this node, whose data directory is empty, to a running cluster. It tries all addresses
// until a request is accepted or permanently rejected, or ctx is done.
func (c *JoinClient) Join(ctx context.Context) (JoinResponse, error) {
	for first := true; ; first = false {
		addresses, err := c.FindAddresses(ctx)
		for _, address := range addresses {
			var admitted JoinResponse
			if admitted, err = c.requestJoin(ctx, address, false); err == nil {
				return admitted, admitted.Check()
			}
			if reconfig.ReasonOf(err) != "" {
				return JoinResponse{}, fmt.Errorf("joining through %s: %w", address, err)
			}
		}
		if first {
			c.Log.Warn("failed to join the cluster; retrying", "addresses", addresses, "error", err)
		}
		if !lifecycle.Sleep(ctx, retryInterval) {
			return JoinResponse{}, fmt.Errorf("joining through %q: %w: %w", addresses, context.Cause(ctx), err)
		}
	}
}

// FindAddresses returns the discovered and the configured addresses.
func (c *JoinClient) FindAddresses(ctx context.Context) ([]string, error) {
	if c.Discover == nil {
		return c.Addresses, nil
	}
	found, err := c.Discover(ctx)
	if found = append(found, c.Addresses...); len(found) == 0 && err == nil {
		err = errors.New("Config.Discover returned no addresses")
	}
	return found, err
}

// requestJoin sends a join request to one address.
func (c *JoinClient) requestJoin(ctx context.Context, address string, member bool) (JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	body, err := json.Marshal(JoinRequest{Cluster: c.Cluster, ID: c.Self, Address: c.Advertise, Token: c.JoinToken, Member: member})
	if err != nil {
		return JoinResponse{}, err
	}
	encoded, err := transport.Ask(ctx, c.Network, c.Self, address, peer.KindJoin, body)
	if err != nil {
		return JoinResponse{}, err
	}
	var response JoinResponse
	if err := json.Unmarshal(encoded, &response); err != nil {
		return JoinResponse{}, fmt.Errorf("%w: decoding the response from %s: %w", tree.ErrCorrupt, address, err)
	}
	return response, response.Err()
}

// joinTimeout is the timeout of one join request, which may span an election.
const joinTimeout = 15 * time.Second

// Check returns an error unless the response has all that a new member needs.
func (r JoinResponse) Check() error {
	if len(r.InitialMembers) == 0 || r.Term == 0 || r.Leader == "" {
		return fmt.Errorf("%w: the join response lacks the initial members or the leader", tree.ErrCorrupt)
	}
	return nil
}

// A member announces a new address in two ways. If there is a leader, it updates
// the configuration in the log. If so many members have moved that there is none,
// they find each other through Config.Join and exchange addresses directly.

// RunAdvertiser keeps this node's address in the log up to date.
func (s *JoinService) RunAdvertiser(ctx context.Context) {
	agreed := "" // the last leader that accepted this node's address
	for ctx.Err() == nil {
		leader, _, elected := s.Leaders.Current()
		configuration, _, changed := s.Members.Committed()
		server, known := membership.ServerOf(configuration, s.Self)
		written := string(server.Address)
		if known && leader != "" && written != s.Client.Advertise && (written != s.Self || leader != agreed) {
			_, err := s.Change(ctx, reconfig.Change{Action: reconfig.Move, Member: s.Self, Address: s.Client.Advertise})
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				s.Log.Warn("failed to update this member's address in the cluster; retrying", "address", s.Client.Advertise, "error", err)
				lifecycle.Sleep(ctx, retryInterval)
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
func (s *JoinService) exchangeAddresses(ctx context.Context) {
	addresses, _ := s.Client.FindAddresses(ctx)
	responses, _ := peer.All(ctx, s.Peers, addresses, func(ctx context.Context, address string) JoinResponse {
		response, _ := s.Client.requestJoin(ctx, address, true) // a failed request yields no members
		return response
	})
	own := s.Identity.Initial()
	for i, response := range responses {
		if len(response.InitialMembers) == 0 {
			continue
		}
		if found := own.WithMembers(response.InitialMembers).ClusterID; found != own.ClusterID {
			s.Log.Error("join address belongs to a different cluster than the data directory", "address", addresses[i], "cluster", found, "folder", own.ClusterID)
			continue
		}
		s.Members.LearnAddresses(response.Members)
	}
}
