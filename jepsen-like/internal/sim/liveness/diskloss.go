package liveness

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// RegrowthName is the fault of a liveness run whose members have little in common with its peer list.
const RegrowthName = "regrowth"

// regrows reports whether the run begins with regrow.
func (l *Scenario) regrows() bool { return l.Has(RegrowthName) || l.Has(OldDisksName) }

// regrow bootstraps the cluster from a few random nodes, including spares, and changes it for good
// until its voters are the usual ones. Every node keeps the configuration of its first start.
func (l *Scenario) regrow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	nodes := slices.Concat(l.IDs(), l.Spares())
	l.Random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	initial := slices.Sorted(slices.Values(nodes[:1+l.Random.IntN(3)]))
	l.Record("%s from %v", RegrowthName, initial)
	l.SetInitial(initial)
	if err := errors.Join(l.losePredecessor(ctx, initial), l.startOlderNeighbor(ctx)); err != nil {
		return err
	}
	if err := errors.Join(l.Each(l.Spares(), l.EmptyDisk), l.Each(initial, l.Start), l.Each(l.IDs(), l.Start)); err != nil {
		return err
	}
	if !world.Eventually(time.Minute, func() bool {
		return !slices.ContainsFunc(l.IDs(), func(id string) bool { return l.Node(id) == nil || !l.Node(id).Status().Ready })
	}) {
		return errors.New("the nodes have not joined within a minute without faults")
	}
	operator := l.Node(l.IDs()[0])
	err := l.Each(l.IDs(), func(id string) error { return operator.PromoteMember(ctx, id) })
	for _, id := range initial {
		if !slices.Contains(l.IDs(), id) {
			err = errors.Join(err, l.Dismiss(id), operator.RemoveMember(ctx, id), l.Kill(id))
		}
	}
	return err
}

// loseDisks lets a few minorities lose their disks in turn, each under another leader. Half of them
// include as many initial members as possible, because only those can bootstrap.
func (l *Scenario) loseDisks(ctx context.Context) error {
	if !l.Has(nemesis.DiskLossName) || len(l.Peers) < 3 {
		return nil
	}
	for range 1 + l.Random.IntN(3) {
		if !l.AwaitAllReady() {
			return nil
		}
		ids := l.shuffledIDs()
		transferring, cancel := context.WithTimeout(ctx, ProgressMax)
		_ = l.Node(ids[0]).TransferLeadership(transferring, ids[l.Random.IntN(len(ids))]) // any leader will do
		cancel()
		if l.Random.IntN(2) == 0 {
			ids = l.initialFirst(ids)
		}
		identity, fault := l.Node(ids[0]).Identity(), &world.DiskLoss{Fleet: l.Fleet}
		l.Record("%s of %v", nemesis.DiskLossName, ids[:(len(ids)-1)/2])
		if err := fault.Lose(ids[:(len(ids)-1)/2]); err != nil {
			return err
		}
		world.Sleep(ctx, time.Duration(l.Random.IntN(3000))*time.Millisecond)
		if _, err := fault.Stop(nemesis.Target{}); err != nil || !l.AwaitAllReady() {
			return err
		}
		for _, id := range fault.Lost {
			if node := l.Node(id); node != nil && node.Identity() != identity {
				l.Violate("a minority that loses its disks rejoins", "%s is ready with the identity %q; want %q", id, node.Identity(), identity)
			}
		}
	}
	return nil
}

// initialFirst moves the initial members to the front.
func (l *Scenario) initialFirst(ids []string) []string {
	isLater := func(id string) bool { return !slices.Contains(l.Initial(), id) }
	return slices.Concat(slices.DeleteFunc(slices.Clone(ids), isLater), slices.DeleteFunc(ids, func(id string) bool { return !isLater(id) }))
}

// splitOff empties a majority of the initial members, if that is a minority of the voters, and lets
// it bootstrap behind a partition, as an operator can with a mistaken init. That second cluster must stop
// when the partition heals.
func (l *Scenario) splitOff(ctx context.Context) error {
	initial := l.Initial()
	if !l.Has(RegrowthName) || !l.Has(nemesis.DiskLossName) || !l.AwaitAllReady() {
		return nil
	}
	remaining := slices.DeleteFunc(slices.Clone(initial), func(id string) bool { return !slices.Contains(l.IDs(), id) })
	needed := len(initial)/2 + 1
	if len(remaining) < needed || needed > (len(l.Peers)-1)/2 {
		return nil
	}
	split, fault := remaining[:needed], &world.DiskLoss{Fleet: l.Fleet}
	l.Record("%v bootstrap behind a partition", split)
	acrossPartition := func(change func(from, to string)) {
		for _, id := range split {
			for _, other := range slices.Concat(l.NodeIDs(), []string{world.BalancerHost}) {
				if !slices.Contains(split, other) {
					change(id, other)
					change(other, id)
				}
			}
		}
	}
	err := fault.Lose(split)
	acrossPartition(l.Net.Hold)
	safety := l.Safety
	l.Safety = nil // their logs are not of this cluster
	l.AllowStop(world.ForeignData, split...)
	err = errors.Join(err, l.Init(split[0]), l.Each(split, l.Start))
	l.Safety = safety
	world.Sleep(ctx, 5*time.Second+time.Duration(l.Random.IntN(5000))*time.Millisecond)
	newer := map[string]*cluster.Node{}
	for _, id := range split {
		newer[id] = l.Node(id)
	}
	acrossPartition(l.Net.Release)
	world.Sleep(ctx, splitMax)
	for _, id := range split {
		if node := newer[id]; node != nil && node.Identity() != "" && !errors.Is(node.Err(), cluster.ErrWrongIdentity) {
			l.Violate("the newer of two clusters stops when they meet", "%s has the error %v and the role %s after %v; want %v", id, node.Err(), node.Status().Role, splitMax, cluster.ErrWrongIdentity)
		}
	}
	err = errors.Join(err, fault.Lose(split))
	for _, id := range split {
		l.Readmit(id)
	}
	err = errors.Join(err, l.Each(slices.Concat(split, l.MirrorIDs), l.Start))
	l.AwaitAllReady()
	return err
}

// splitMax is how long the newer of two clusters may run after they have met.
const splitMax = 5 * time.Second
