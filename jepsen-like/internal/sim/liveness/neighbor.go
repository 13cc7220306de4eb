package liveness

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// NeighborName is the fault of a liveness run whose members take over addresses of an unrelated
// cluster, the neighbor, which has the same name and the same initial members.
const NeighborName = "neighbor"

// neighborOf returns the host of one of the neighbor's members.
func neighborOf(id string) string { return "neighbor-" + id }

// startOlderNeighbor starts the neighbor before the cluster in half of the runs. The initial
// members must have been chosen.
func (l *Scenario) startOlderNeighbor(ctx context.Context) error {
	if !l.Has(NeighborName) || l.Random.IntN(2) == 0 {
		return nil
	}
	return l.startNeighbor(ctx)
}

// startNeighbor starts the neighbor, unless it runs. It has a voter for each of the cluster's IDs.
// One more node joins, because only a cluster whose membership has changed looks for missing members.
func (l *Scenario) startNeighbor(ctx context.Context) error {
	if l.neighbor != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	l.Record("the %s bootstraps", NeighborName)
	initial := l.Initial()
	other := world.New(l.T, swarm.Run{Seed: l.Run.Seed, Heartbeat: l.Run.Heartbeat}, l.Bug, func(cfg *cluster.Config) {
		l.place(cfg, neighborOf(cfg.ID))
		cfg.JoinToken, cfg.Peers, cfg.LeaderWait = world.JoinToken, nil, ProgressMax
		cfg.Logger = l.Config(cfg.ID).Logger.ResetNamed(neighborOf(cfg.ID))
		for _, id := range initial {
			if address := l.addresses.of(neighborOf(id)); slices.Contains(initial, cfg.ID) {
				cfg.Peers = append(cfg.Peers, cluster.Peer{ID: id, Address: address})
			} else {
				cfg.Join = append(cfg.Join, address)
			}
		}
	})
	other.Net, other.Safety, l.neighbor = l.Net, nil, other
	joined := slices.DeleteFunc(l.IDs(), func(id string) bool { return slices.Contains(initial, id) })
	for _, id := range slices.Concat(initial, joined, []string{"joined"}) {
		for _, peer := range other.Peers {
			l.connect(neighborOf(id), neighborOf(peer.ID))
		}
		for _, host := range l.NodeIDs() {
			l.connect(neighborOf(id), host)
		}
		other.Peers = append(other.Peers, cluster.Peer{ID: id})
		other.ResetDisk(id)
	}
	other.StartAll()
	operator := other.Node(other.AwaitLeader())
	return l.Each(joined, func(id string) error { return operator.PromoteMember(ctx, id) })
}

// stopNeighbor stops the neighbor if it runs.
func (l *Scenario) stopNeighbor() {
	if l.neighbor != nil {
		l.neighbor.StopAll()
	}
}

// meetNeighbor restarts a minority of the members at the addresses of the neighbor's members with the
// same IDs. Those stay down, or restart at the addresses that have become free. Both clusters have a
// quorum, so both must keep running, each with its own data.
func (l *Scenario) meetNeighbor(ctx context.Context) error {
	defer l.stopNeighbor()
	if !l.Has(NeighborName) || len(l.Peers) < 3 || !l.AwaitAllReady() {
		return nil
	}
	if err := l.startNeighbor(ctx); err != nil {
		return err
	}
	ids := l.shuffledIDs()[:1+l.Random.IntN((len(l.Peers)-1)/2)]
	// A member that advertises a DNS name does not notice its new address, so its cluster records no move.
	named := l.Random.IntN(2) == 0
	mutual := !named && l.Random.IntN(2) == 0
	l.Record("%v take addresses of the %s, behind DNS names: %v, mutual: %v", ids, NeighborName, named, mutual)
	freed, err := l.addresses.ofAll(ids), l.Each(ids, l.Kill)
	for _, id := range ids {
		l.Net.Crash(neighborOf(id))
		l.neighbor.Node(id).Close()
		if address := l.addresses.of(neighborOf(id)); named {
			l.addresses.redirect(address, id)
		} else {
			l.addresses.assign(id, address)
		}
	}
	err = errors.Join(err, l.Each(ids, l.Start))
	if mutual {
		// An early return meets the nodes that still dial the freed addresses. A late one lets the neighbor search first.
		world.Sleep(ctx, time.Duration(l.Random.IntN(4))*time.Second)
		for i, id := range ids {
			l.addresses.assign(neighborOf(id), freed[i])
			l.neighbor.StartNode(id)
		}
	}
	world.Sleep(ctx, splitMax)
	l.checkNeighbor(ctx, slices.DeleteFunc(l.neighbor.NodeIDs(), func(id string) bool { return !mutual && slices.Contains(ids, id) }))
	l.awaitAddresses()
	return err
}

// checkNeighbor requires that the neighbor's running members accept writes, which the cluster does not get.
func (l *Scenario) checkNeighbor(ctx context.Context, running []string) {
	ctx, cancel := context.WithTimeout(ctx, ProgressMax)
	defer cancel()
	written := tree.Path{"written-by-the-neighbor"}
	for _, id := range running {
		node := l.neighbor.Node(id)
		if _, err := node.Set(ctx, written, id); err != nil && node.Err() == nil {
			l.Violate("a cluster with its own quorum keeps serving", "%s accepts no write: %v", neighborOf(id), err)
		}
		l.CheckStop(neighborOf(id), node.Err(), "")
	}
	for _, id := range l.NodeIDs() {
		if node := l.Node(id); node != nil {
			if _, found := node.Tree().Get(written); found {
				l.Violate("two clusters never share data", "%s has a write that was sent to the neighbor", id)
			}
		}
	}
}
