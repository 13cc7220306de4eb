package bootstrap

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
)

// FollowMoves calls disconnect for each address that another member has left, until ctx is done. A frozen
// process keeps its connections open. Raft would wait for each of them to time out before it dialed
// the successor, and after a thaw it would take the old process's responses for the member's.
func (s *Starter) FollowMoves(ctx context.Context, disconnect func(id, address string)) {
	var before map[string][]string
	for ctx.Err() == nil {
		_, _, reconfigured := s.Members.Committed()
		learned, relearned := s.Members.Learned()
		now := make(map[string][]string)
		for _, id := range s.Members.Others(s.Self) {
			// The learned address is repeated, so that a return to a known address counts as a change.
			now[id] = append(s.Members.Addresses(id), learned[id])
			addresses := distinctAddresses(slices.Concat(now[id], before[id]))
			if before[id] == nil || slices.Equal(now[id], before[id]) || len(addresses) < 2 {
				continue
			}
			s.Tasks.Go(func(ctx context.Context) {
				for _, address := range s.abandoned(ctx, id, addresses) {
					disconnect(id, address)
				}
			})
		}
		before = now
		select {
		case <-reconfigured:
		case <-relearned:
		case <-ctx.Done():
		}
	}
}

// abandoned returns those addresses that do not lead to a member's current process, which is the one at
// the first address that responds. A second name for the same process therefore costs no connection.
func (s *Starter) abandoned(ctx context.Context, id string, addresses []string) (left []string) {
	instances, _ := peer.All(ctx, s.Peers, addresses, func(ctx context.Context, address string) string {
		instance, _ := s.instanceAt(ctx, id, address)
		return instance
	})
	current := slices.IndexFunc(instances, func(instance string) bool { return instance != "" })
	for i, instance := range instances {
		if current >= 0 && instance != instances[current] {
			left = append(left, addresses[i])
		}
	}
	return left
}

// FindSwapped looks for the voters at each other's addresses while this member has moved and has no
// leader. Without join addresses it could not report its own address otherwise. FindSwapped returns
// once that address is registered or ctx is done.
func (s *Starter) FindSwapped(ctx context.Context) {
	for pause := s.ElectionTimeout; ctxutil.Sleep(ctx, pause); pause = min(2*pause, maxSearchInterval) {
		if registered, _ := s.Members.Address(s.Self); registered == s.Advertise {
			return
		}
		if s.Raft.Leader() != "" || !s.hasLog() {
			continue
		}
		addresses := s.Members.Addresses(s.Self)
		for _, id := range s.Members.Others(s.Self) {
			addresses = append(addresses, s.Members.Addresses(id)...)
		}
		for _, address := range distinctAddresses(addresses) {
			s.Tasks.Go(func(ctx context.Context) { s.learnVoterAt(ctx, address) })
		}
	}
}

// learnVoterAt records which voter has taken over an address. A node describes itself only to a request with its ID.
func (s *Starter) learnVoterAt(ctx context.Context, address string) {
	ctx, cancel := context.WithTimeout(ctx, maxSearchInterval)
	defer cancel()
	for _, id := range s.Members.Voters() {
		if id == s.Self || slices.Contains(s.Members.Addresses(id), address) {
			continue
		}
		instance, err := s.instanceAt(ctx, id, address)
		if err != nil {
			return
		}
		if instance != "" {
			s.Members.LearnAddresses(map[string]string{id: address})
			return
		}
	}
}

// instanceAt returns the token of the process at an address, or "" unless that is this cluster's member id.
func (s *Starter) instanceAt(ctx context.Context, id, address string) (string, error) {
	found, err := s.askOrigin(ctx, id, address)
	if err != nil || found.ClusterID != s.clusterID || s.BootID.Conflicts(found.Identity) {
		return "", err
	}
	return found.Instance, nil
}

// distinctAddresses returns the non-empty addresses in order, without repetitions.
func distinctAddresses(addresses []string) (distinct []string) {
	for _, address := range addresses {
		if address != "" && !slices.Contains(distinct, address) {
			distinct = append(distinct, address)
		}
	}
	return distinct
}
