package cluster

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// joinRequest is a join request.
type joinRequest struct {
	Cluster string `json:"cluster"`
	ID      string `json:"id"`
	Address string `json:"address"`
	Token   string `json:"token"`
	// Member is set by an existing member that only wants the others' addresses.
	Member bool `json:"member,omitempty"`
}

// joinResponse is the response to a join request.
type joinResponse struct {
	changeResult
	// InitialMembers are the initial members' IDs, from which the cluster ID is derived.
	InitialMembers []string `json:"founders,omitempty"`
	// Members maps member IDs to addresses, which the new member needs until it has
	// the log.
	Members map[string]string `json:"members,omitempty"`
}

// joinRetryInterval is the delay between two rounds of join requests.
const joinRetryInterval = time.Second

// join adds this node, whose data directory is empty, to a running cluster. It tries all addresses
// until a request is accepted or permanently rejected, or ctx is done.
func (n *Node) join(ctx context.Context) error {
	for first := true; ; first = false {
		addresses, err := n.joinAddresses(ctx)
		for _, address := range addresses {
			var admitted joinResponse
			if admitted, err = n.requestJoin(ctx, address, false); err == nil {
				return n.completeJoin(admitted)
			}
			if rejectReasonOf(err) != "" {
				return fmt.Errorf("joining through %s: %w", address, err)
			}
		}
		if first {
			n.log.Warn("failed to join the cluster; retrying", "addresses", addresses, "error", err)
		}
		select {
		case <-time.After(joinRetryInterval):
		case <-ctx.Done():
			return fmt.Errorf("joining through %q: %w: %w", addresses, context.Cause(ctx), err)
		}
	}
}

func (n *Node) joinAddresses(ctx context.Context) ([]string, error) {
	if n.cfg.Discover == nil {
		return n.cfg.Join, nil
	}
	found, err := n.cfg.Discover(ctx)
	if found = append(found, n.cfg.Join...); len(found) == 0 && err == nil {
		err = errors.New("Config.Discover returned no addresses")
	}
	return found, err
}

// requestJoin sends a join request to one address.
func (n *Node) requestJoin(ctx context.Context, address string, member bool) (joinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	body, err := json.Marshal(joinRequest{Cluster: n.cfg.Cluster, ID: n.cfg.ID, Address: n.cfg.Advertise, Token: n.cfg.JoinToken, Member: member})
	if err != nil {
		return joinResponse{}, err
	}
	response, err := transport.Ask(ctx, n.cfg.Network, n.cfg.ID, address, kindJoin, body)
	if err != nil {
		return joinResponse{}, err
	}
	var answer joinResponse
	if err := json.Unmarshal(response, &answer); err != nil {
		return joinResponse{}, fmt.Errorf("%w: decoding the response from %s: %w", ErrCorrupt, address, err)
	}
	return answer, answer.err()
}

// joinTimeout is the timeout of one join request, which may span an election.
const joinTimeout = 15 * time.Second

// completeJoin adopts the identity and the addresses from a join response.
func (n *Node) completeJoin(by joinResponse) error {
	if len(by.InitialMembers) == 0 || by.Term == 0 || by.Leader == "" {
		return fmt.Errorf("%w: the join response lacks the initial members or the leader", ErrCorrupt)
	}
	n.joinResponse = &by
	n.members.learnAddresses(by.Members)
	n.log.Info("joined the cluster", "cluster", n.cfg.identity().WithMembers(by.InitialMembers).ClusterID, "leader", by.Leader)
	return nil
}

// storeAdmission stores the term in which this member was admitted or readmitted, with a vote
// for that term's leader. The member may have voted before under the same ID, so
// this prevents it from following an older leader or voting twice. The vote's term
// is written last, because startup treats it as the commit marker.
func (c changeResult) storeAdmission(stable raft.StableStore) error {
	return errors.Join(
		stable.SetUint64(storage.KeyTerm, c.Term),
		stable.Set(storage.KeyVotedFor, []byte(c.Leader)),
		stable.SetUint64(keyAdmittedTerm, c.Term),
		stable.SetUint64(keyAdmittedIndex, c.Index),
		stable.SetUint64(storage.KeyVoteTerm, c.Term),
	)
}

// The stable store keys for the term and index of the entry that admitted this member.
var keyAdmittedTerm, keyAdmittedIndex = []byte("AdmittedTerm"), []byte("AdmittedIndex")

// precedesAdmission reports whether a log that ends at the given entry lacks the entry that
// admitted this member. The member neither votes for nor campaigns with such a log,
// which might have an outdated set of voters and so an outdated quorum.
func precedesAdmission(term, index uint64, stable raft.StableStore) bool {
	of, termErr := stable.GetUint64(keyAdmittedTerm) // 0 for an initial member
	at, indexErr := stable.GetUint64(keyAdmittedIndex)
	return term < of || term == of && index < at || termErr != nil || indexErr != nil
}

// serveJoin handles a join request.
func (n *Node) serveJoin(ctx context.Context, from string, body []byte) ([]byte, error) {
	var a joinRequest
	if err := json.Unmarshal(body, &a); err != nil {
		return nil, err
	}
	if err := n.checkJoinRequest(from, a); err != nil {
		n.log.Warn("rejected join request", "id", from, "error", err)
		return json.Marshal(joinResponse{changeResult: changeResult{Rejection: rejectReasonOf(err), Text: err.Error()}})
	}
	if a.Member {
		if n.members.has(a.ID) {
			n.members.learnAddresses(map[string]string{a.ID: a.Address})
		}
		return json.Marshal(joinResponse{InitialMembers: n.identity.Initial().Members, Members: n.memberAddresses()})
	}
	result, err := n.requestChange(ctx, memberChange{Action: actAdd, Member: a.ID, Address: a.Address, Empty: true})
	if rejected, ok := errors.AsType[*rejectedError](err); ok {
		return json.Marshal(joinResponse{changeResult: changeResult{Rejection: rejectReasonOf(err), Text: rejected.text}})
	}
	if err != nil {
		return nil, err
	}
	answer := joinResponse{changeResult: result, InitialMembers: n.identity.Initial().Members, Members: n.memberAddresses()}
	return json.Marshal(answer)
}

// memberAddresses returns the known addresses of all members, by ID.
func (n *Node) memberAddresses() map[string]string {
	found := make(map[string]string)
	for _, server := range n.members.latest().Servers {
		found[string(server.ID)], _ = n.members.address(string(server.ID))
	}
	found[n.cfg.ID] = n.cfg.Advertise
	return found
}

// checkJoinRequest validates a join request. It compares the tokens in constant
// time.
func (n *Node) checkJoinRequest(from string, a joinRequest) error {
	given, want := sha256.Sum256([]byte(a.Token)), sha256.Sum256([]byte(n.cfg.JoinToken))
	switch {
	case a.Cluster != n.cfg.Cluster:
		return fmt.Errorf("%w: this is cluster %q, not %q", ErrJoinDenied, n.cfg.Cluster, a.Cluster)
	case n.cfg.JoinToken == "":
		return fmt.Errorf("%w: member %q has no JoinToken and accepts no join requests", ErrJoinDenied, n.cfg.ID)
	case subtle.ConstantTimeCompare(given[:], want[:]) != 1:
		return fmt.Errorf("%w: JoinToken does not match the cluster's", ErrJoinDenied)
	case from != a.ID:
		return fmt.Errorf("%w: peer %q sent a join request for %q", ErrInvalid, from, a.ID)
	}
	return nil
}

// recordFirstCatchUp records, when this member first catches up, that it has a log and must not
// start without it. Before that, a restart recreates the data directory and joins
// again, so the member may vote only afterwards.
func (n *Node) recordFirstCatchUp() error {
	if n.members.mayVote.Load() || n.members.bootstrapProbe.Load() != nil {
		return nil
	}
	err := n.identity.Update(func(i *datadir.Identity) { i.Bootstrapped, i.Rejoins = true, false })
	n.members.mayVote.Store(err == nil)
	return err
}
