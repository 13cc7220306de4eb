package bootstrap

import (
	"context"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
)

// exchangeTimeouts limits the exchange with one address, in election timeouts. A member that has moved
// needs one to reach the peer, one for the peer's search for an original, and one for the request.
const exchangeTimeouts = 3

// exchangeAddresses exchanges member addresses with all join addresses. It asks them concurrently,
// because stale addresses may time out. After one election timeout it returns, and the remaining
// requests continue in the background.
func (s *JoinService) exchangeAddresses(ctx context.Context) {
	addresses, _ := s.Client.FindAddresses(ctx)
	round := &exchange{members: s.Members}
	_, _ = peer.All(ctx, s.Peers, addresses, func(ctx context.Context, address string) struct{} {
		waiting, done := context.WithCancel(ctx)
		defer done()
		if s.Tasks.Go(func(ctx context.Context) { s.exchangeWith(ctx, address, round); done() }) {
			<-waiting.Done()
		}
		return struct{}{}
	})
}

// exchangeWith exchanges member addresses with the node at one address.
func (s *JoinService) exchangeWith(ctx context.Context, address string, round *exchange) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeouts*s.ElectionTimeout)
	defer cancel()
	response, _ := s.Client.requestJoin(ctx, address, true) // a failed request yields no members
	if len(response.InitialMembers) == 0 {
		return
	}
	own := s.Identity.Initial()
	if found := own.WithMembers(response.InitialMembers).ClusterID; found != own.ClusterID {
		s.Log.Error("join address belongs to a different cluster than the data directory", "address", address, "cluster", found, "folder", own.ClusterID)
		return
	}
	round.learn(response)
}

// exchange merges the responses of one call to exchangeAddresses.
type exchange struct {
	members *membership.View

	mu sync.Mutex
	// responded has the IDs of the members that have reported their own addresses. mu guards it.
	responded []string
}

// learn records the addresses in a response. Only the responder's own address is certain: the others come
// from its log, which may predate a move. The view keeps one learned address for each member, so learn
// ignores those others unless they are new and their member has not responded itself.
func (e *exchange) learn(response JoinResponse) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id, address := range response.Members {
		if id == response.From || !slices.Contains(e.responded, id) && !slices.Contains(e.members.Addresses(id), address) {
			e.members.LearnAddresses(map[string]string{id: address})
		}
	}
	e.responded = append(e.responded, response.From)
}
