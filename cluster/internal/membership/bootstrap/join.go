package bootstrap

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/names"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// JoinClient sends join requests. It needs no open transport, because the response determines the
// cluster ID with which the transport is opened. The fields are those of cluster.Config.
type JoinClient struct {
	Self, Cluster, Advertise, Listen, JoinToken string
	Addresses                                   []string
	Discover                                    func(ctx context.Context) ([]string, error)
	Network                                     transport.Network
	Names                                       *names.Cache // of Network
	Log                                         hclog.Logger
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
	// the log. It includes the initial members that were removed; see Starter.Announce.
	Members map[string]string `json:"members,omitempty"`
	// From is the ID of the member that responds.
	From string `json:"from,omitempty"`
}

// retryInterval is the delay between two rounds of join requests, probes or readmission requests.
const retryInterval = time.Second

// Join adds this node, whose data directory is empty, to a running cluster. It tries all addresses
// until a request is accepted or permanently rejected, or ctx is done.
func (c *JoinClient) Join(ctx context.Context) (JoinResponse, error) {
	listener := &joinListener{client: c}
	defer listener.close()
	for first := true; ; first = false {
		addresses, err := c.FindAddresses(ctx)
		addresses = listener.addTo(addresses)
		for _, address := range addresses {
			c.Names.Refresh(retryInterval, addresses...) // slow lookups run side by side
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
		if listener.listen(ctx); !ctxutil.Sleep(ctx, retryInterval) {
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
	// An unrelated node would see the token, and its rejection would be final.
	encoded, err := transport.Ask(names.RequireFresh(ctx), c.Network, c.Self, address, peer.KindJoin, body)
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
				ctxutil.Sleep(ctx, retryInterval)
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

// JoinService handles join requests, and looks after this node's own membership.
type JoinService struct {
	component.Env
	Client   *JoinClient
	Identity *datadir.IdentityStore
	// Change requests a membership change from the leader.
	Change func(ctx context.Context, c reconfig.Change) (reconfig.Result, error)
	// Read performs a linearizable read.
	Read func(ctx context.Context) (fsm.State, error)
}

// ServeJoin handles a join request.
func (s *JoinService) ServeJoin(ctx context.Context, from string, body []byte) ([]byte, error) {
	var request JoinRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	if err := s.checkJoinRequest(from, request); err != nil {
		s.Log.Warn("rejected join request", "id", from, "error", err)
		return json.Marshal(JoinResponse{Result: reconfig.Rejected(err)})
	}
	if request.Member {
		if s.Members.Has(request.ID) {
			s.Members.LearnAddresses(map[string]string{request.ID: request.Address})
		}
		return json.Marshal(s.accepted(reconfig.Result{}))
	}
	result, err := s.Change(ctx, reconfig.Change{Action: reconfig.Add, Member: request.ID, Address: request.Address, Empty: true})
	if errors.Is(err, tree.ErrExists) {
		// This member may itself have just been readmitted, and not know the voters yet.
		if _, err := s.Read(ctx); err != nil {
			return nil, err
		}
		if s.hasLostItsDisk(ctx, request) {
			result, err = s.Change(ctx, reconfig.Change{Action: reconfig.Readmit, Member: request.ID, Address: request.Address})
		}
	}
	if result.Rejection != "" {
		return json.Marshal(JoinResponse{Result: result})
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(s.accepted(result))
}

// hasLostItsDisk reports whether a join request comes from the address of the voter that it names, and
// no running member responds there. A node at another address may have been given that ID by mistake.
func (s *JoinService) hasLostItsDisk(ctx context.Context, request JoinRequest) bool {
	configuration, _, _ := s.Members.Committed()
	if !slices.Contains(storage.Voters(configuration), request.ID) || !slices.Contains(s.Members.Addresses(request.ID), request.Address) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.ElectionTimeout)
	defer cancel()
	for _, address := range s.Members.Addresses(request.ID) {
		if instance, _ := s.Peers.Ask(ctx, address, peer.KindInstance, []byte(request.ID)); len(instance) > 0 {
			return false
		}
	}
	return true
}

// accepted returns the response to an accepted request, with the known addresses of all members.
func (s *JoinService) accepted(result reconfig.Result) JoinResponse {
	initial := s.Identity.Initial().Members
	return JoinResponse{Result: result, From: s.Self, InitialMembers: initial, Members: knownAddresses(s.Members, initial, s.Self, s.Client.Advertise)}
}

// hashToken hashes a join token without the line ending of a token file, unless nothing else would remain.
func hashToken(token string) [sha256.Size]byte {
	return sha256.Sum256([]byte(cmp.Or(strings.TrimRight(token, "\r\n"), token)))
}

// checkJoinRequest validates a join request. It compares the tokens in constant
// time.
func (s *JoinService) checkJoinRequest(from string, request JoinRequest) error {
	given, want := hashToken(request.Token), hashToken(s.Client.JoinToken)
	switch {
	case request.Cluster != s.Client.Cluster:
		return fmt.Errorf("%w: this is cluster %q, not %q", errs.ErrJoinDenied, s.Client.Cluster, request.Cluster)
	case s.Client.JoinToken == "":
		return fmt.Errorf("%w: member %q has no JoinToken and accepts no join requests", errs.ErrJoinDenied, s.Self)
	case subtle.ConstantTimeCompare(given[:], want[:]) != 1:
		return fmt.Errorf("%w: JoinToken does not match the cluster's", errs.ErrJoinDenied)
	case from != request.ID:
		return fmt.Errorf("%w: peer %q sent a join request for %q", tree.ErrInvalid, from, request.ID)
	}
	return nil
}

// A member that missed its own removal would start elections forever. It cannot rely on its log,
// because a lagging log also has configurations from before the member joined. So a member that has
// had no leader for a while asks the others, and trusts only a response backed by a linearizable
// read.

// WatchRemoval stops this node when the cluster has removed it.
func (s *JoinService) WatchRemoval(ctx context.Context) {
	s.exchangeAddresses(ctx)
	for s.awaitLeaderless(ctx) == nil {
		s.exchangeAddresses(ctx)
		if !s.askWhetherRemoved(ctx) {
			continue
		}
		if err := s.RecordRemoval(); err != nil {
			s.Log.Error("failed to record the removal in the data directory", "error", err)
		}
		s.Tasks.Fail(fmt.Errorf("%w: %q is no longer a member", errs.ErrRemoved, s.Self))
		return
	}
}

// RecordRemoval keeps the data directory from being opened again.
func (s *JoinService) RecordRemoval() error {
	return s.Identity.Update(func(i *datadir.Identity) { i.Removed = true })
}

// awaitLeaderless waits until no leader has been known for about two election rounds.
func (s *JoinService) awaitLeaderless(ctx context.Context) error {
	timeout := 2 * (s.HeartbeatTimeout + s.ElectionTimeout)
	for {
		leader, _, changed := s.Leaders.Current()
		timer := time.NewTimer(timeout)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
		if again, _, _ := s.Leaders.Current(); !timer.Stop() && leader == "" && again == "" {
			return nil
		}
	}
}

// askWhetherRemoved asks all other members concurrently, and reports whether any of them confirms
// that this node was removed.
func (s *JoinService) askWhetherRemoved(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, s.ElectionTimeout)
	defer cancel()
	_, removed := s.Peers.First(ctx, s.Members.Others(s.Self), func(ctx context.Context, id string) error {
		var member uint64
		err := s.Peers.CallNumbers(ctx, id, peer.KindMember, []byte(s.Client.Advertise), &member)
		if err == nil && member != 0 {
			return errors.New("still a member")
		}
		return err
	})
	return removed
}

// ServeMember reports whether the sender is a member. It does a linearizable read first, because
// the local configuration may be stale. The request carries the sender's address, because a sender
// that has moved may be leaderless only because the leader cannot find it.
func (s *JoinService) ServeMember(ctx context.Context, from string, address []byte) ([]byte, error) {
	if err := membership.CheckAddress(string(address)); err != nil {
		return nil, err
	}
	if s.Members.Has(from) {
		s.Members.LearnAddresses(map[string]string{from: string(address)})
	}
	if _, err := s.Read(ctx); err != nil {
		return nil, err
	}
	configuration, _, _ := s.Members.Committed()
	_, member := membership.ServerOf(configuration, from)
	return peer.EncodeNumbers(peer.Flag(member)), nil
}
