package bootstrap

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"fmt"

	"example.com/gstate/cluster/internal/component"
	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/reconfig"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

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
	if result.Rejection != "" {
		return json.Marshal(JoinResponse{Result: result})
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(s.accepted(result))
}

// accepted returns the response to an accepted request, with the known addresses of all members.
func (s *JoinService) accepted(result reconfig.Result) JoinResponse {
	found := make(map[string]string)
	for _, server := range s.Members.Latest().Servers {
		found[string(server.ID)], _ = s.Members.Address(string(server.ID))
	}
	found[s.Self] = s.Client.Advertise
	return JoinResponse{Result: result, InitialMembers: s.Identity.Initial().Members, Members: found}
}

// checkJoinRequest validates a join request. It compares the tokens in constant
// time.
func (s *JoinService) checkJoinRequest(from string, request JoinRequest) error {
	given, want := sha256.Sum256([]byte(request.Token)), sha256.Sum256([]byte(s.Client.JoinToken))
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
