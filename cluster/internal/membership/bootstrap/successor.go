package bootstrap

import (
	"context"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
)

// A process that was frozen or partitioned may have been replaced meanwhile by a successor, which runs on
// its volume at another address. The old process lacks the entries that the successor has acknowledged,
// so its vote could elect a leader without them. It must find the successor and stop.

// acceptance describes a process that has caught up with a leader.
type acceptance struct {
	// Index is the applied index at which the process first caught up, and Applied is its present one.
	Index   uint64 `json:"index"`
	Applied uint64 `json:"applied"`
	// Former is the address that the member has left, or "".
	Former string `json:"former,omitempty"`
}

// acceptance returns nil until this process has caught up.
func (s *Starter) acceptance() *acceptance {
	first := s.accepted.Load()
	if first == nil {
		return nil
	}
	return &acceptance{Index: first.Index, Applied: s.Applied.State().Index, Former: first.Former}
}

// WatchSuccessor stops this process once its cluster has accepted another in its place. It sends nothing
// while the process has a leader and the log has no other address for it. It runs until ctx is done.
func (g *CopyGuard) WatchSuccessor(ctx context.Context) {
	s := g.starter
	// logged is kept until it has been checked, because the advertiser soon overwrites it in the log.
	var logged, claimed string
	for ctx.Err() == nil {
		leader, _, elected := s.Leaders.Current()
		configuration, _, reconfigured := s.Members.Committed()
		if server, ok := membership.ServerOf(configuration, s.Self); ok && string(server.Address) != s.Self && string(server.Address) != s.Advertise {
			logged = string(server.Address)
		}
		if s.accepted.Load() != nil {
			g.checkSuccessor(logged, true)
			if logged = ""; leader == "" {
				g.checkSuccessor(claimed, false)
				s.Tasks.Go(g.askPeersForSuccessor)
			}
		}
		var retry <-chan time.Time
		if leader == "" || logged != "" {
			retry = time.After(s.ElectionTimeout)
		}
		select {
		case claimed = <-s.claims:
		case <-elected:
		case <-reconfigured:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// askPeersForSuccessor checks the addresses that the other members have for this one.
func (g *CopyGuard) askPeersForSuccessor(ctx context.Context) {
	s := g.starter
	_, _ = peer.All(ctx, s.Peers, s.Members.Others(s.Self), func(ctx context.Context, id string) error {
		found, err := s.atAnyAddress(ctx, id, peer.KindOrigin, []byte(id))
		if err == nil && !s.BootID.Conflicts(found.Identity) {
			g.checkSuccessor(found.Addresses[s.Self], false)
		}
		return err
	})
}

// checkSuccessor stops this process if its successor runs at an address. logged reports that the
// address comes from this process's own log. checkSuccessor does not block.
func (g *CopyGuard) checkSuccessor(address string, logged bool) {
	s := g.starter
	if address == s.Advertise || membership.CheckAddress(address) != nil {
		return
	}
	s.Tasks.Go(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, announceRounds*s.ElectionTimeout)
		defer cancel()
		other, err := s.askOrigin(ctx, s.Self, address)
		if own := s.describe(); err == nil && (logged || !own.HasLeader) && other.succeeds(own, s.Self) {
			s.Tasks.GoOnRaft(func(context.Context) { s.Tasks.Fail(g.markCopy(address)) })
		}
	})
}

// succeeds reports whether o has replaced old, where both are processes of the member id.
func (o origin) succeeds(old origin, id string) bool {
	if o.Accepted == nil || old.Accepted == nil || !o.sameCluster(old) || o.Instance == old.Instance {
		return false
	}
	if elsewhere := len(old.Voters) - old.votersSharedWith(o.roster); elsewhere > len(old.Voters)/2 {
		return false // a quorum of copies may have accepted o, and their indexes are from another history
	}
	acceptedInAbsence := !old.HasLeader && o.Accepted.Index > old.Accepted.Applied
	movedOn := o.Accepted.Former == old.Addresses[id] && old.Accepted.Former != o.Addresses[id] && o.Accepted.Applied >= old.Accepted.Index
	return acceptedInAbsence || movedOn
}

// votersSharedWith counts the voters of r that other has under the same ID at the same address.
func (r roster) votersSharedWith(other roster) int {
	differs := func(id string) bool { return r.Addresses[id] == "" || r.Addresses[id] != other.Addresses[id] }
	return len(slices.DeleteFunc(slices.Clone(r.Voters), differs))
}
