package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/nemesis"
)

// diskLoss kills a minority of the voters, and restarts them with empty disks and their usual
// configuration. It does nothing unless all nodes are ready voters, because the cluster would
// otherwise lose its quorum for good.
type diskLoss struct {
	fleet *fleet
	lost  []string
}

func (d *diskLoss) Name() string       { return nemesis.DiskLossName }
func (d *diskLoss) Kind() nemesis.Kind { return nemesis.Node }
func (d *diskLoss) Available() error   { return nil }

func (d *diskLoss) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 8, period / 2
}

func (d *diskLoss) Start(target nemesis.Target) (string, error) {
	f := d.fleet
	if d.lost = nil; !eventually(changeWait, f.isWhole) {
		return "", nil
	}
	others := f.others(target.Node)
	target.Random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	lost := append(others[:target.Random.IntN(max(1, (len(f.peers)-1)/2))], target.Node)
	err := d.lose(slices.DeleteFunc(lost, f.mayMoveAfterJoining))
	return strings.Join(d.lost, " "), err
}

func (d *diskLoss) lose(ids []string) error {
	d.lost = slices.Sorted(slices.Values(ids))
	return errors.Join(d.fleet.each(d.lost, d.fleet.Kill), d.fleet.each(d.lost, d.fleet.empty))
}

func (d *diskLoss) Stop(nemesis.Target) (string, error) {
	if len(d.lost) == 0 {
		return "", nil
	}
	return fmt.Sprintf("%d disks lost", len(d.lost)), d.fleet.each(d.lost, d.fleet.Start)
}

func (d *diskLoss) Heal() error { return d.fleet.each(d.fleet.IDs(), d.fleet.Start) }

// changeWait is how long a fault waits for the cluster to recover from the previous one.
const changeWait = 2 * time.Second

// isWhole reports whether there are at least three nodes, and all are ready voters that are meant to stay.
func (f *fleet) isWhole() bool {
	f.state.Lock()
	leaving := slices.ContainsFunc(f.IDs(), func(id string) bool { return f.state.members.dismissed[id] || f.state.originals[id] != nil })
	f.state.Unlock()
	return !leaving && len(f.peers) >= 3 && !slices.ContainsFunc(f.IDs(), func(id string) bool {
		node := f.node(id)
		return node == nil || !node.Status().Ready || slices.ContainsFunc(node.Members(), func(m cluster.Member) bool {
			return !m.Voter && slices.Contains(f.IDs(), m.ID)
		})
	})
}

// mayMoveAfterJoining reports whether a node that starts by joining may get another address in this
// run. Without its disk, such a voter is readmitted only at its old address.
func (f *fleet) mayMoveAfterJoining(id string) bool {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.members.joins[id] && (slices.Contains(f.run.Nemeses, nemesis.MoveName) || slices.Contains(f.run.Nemeses, nemesis.MoveAllName))
}

// regrowthName is the fault of a liveness run whose members have little in common with its peer list.
const regrowthName = "regrowth"

// regrows reports whether the run begins with regrow.
func (l *liveness) regrows() bool { return l.has(regrowthName) || l.has(oldDisksName) }

// regrow bootstraps the cluster from a few random nodes, including spares, and changes it for good
// until its voters are the usual ones. Every node keeps the configuration of its first start.
func (l *liveness) regrow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	nodes := slices.Concat(l.IDs(), l.Spares())
	l.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	initial := slices.Sorted(slices.Values(nodes[:1+l.random.IntN(3)]))
	l.record("%s from %v", regrowthName, initial)
	l.setInitial(initial)
	if err := l.losePredecessor(ctx, initial); err != nil {
		return err
	}
	if err := errors.Join(l.each(l.Spares(), l.empty), l.each(initial, l.Start), l.each(l.IDs(), l.Start)); err != nil {
		return err
	}
	if !eventually(time.Minute, func() bool {
		return !slices.ContainsFunc(l.IDs(), func(id string) bool { return l.node(id) == nil || !l.node(id).Status().Ready })
	}) {
		return errors.New("the nodes have not joined within a minute without faults")
	}
	operator := l.node(l.IDs()[0])
	err := l.each(l.IDs(), func(id string) error { return operator.PromoteMember(ctx, id) })
	for _, id := range initial {
		if !slices.Contains(l.IDs(), id) {
			err = errors.Join(err, l.Dismiss(id), operator.RemoveMember(ctx, id), l.Kill(id))
		}
	}
	return err
}

// loseDisks lets a few minorities lose their disks in turn, each under another leader. Half of them
// include as many initial members as possible, because only those can bootstrap.
func (l *liveness) loseDisks(ctx context.Context) error {
	if !l.has(nemesis.DiskLossName) || len(l.peers) < 3 {
		return nil
	}
	for range 1 + l.random.IntN(3) {
		if !l.awaitAllReady() {
			return nil
		}
		ids := l.IDs()
		l.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		transferring, cancel := context.WithTimeout(ctx, progressMax)
		_ = l.node(ids[0]).TransferLeadership(transferring, ids[l.random.IntN(len(ids))]) // any leader will do
		cancel()
		if l.random.IntN(2) == 0 {
			ids = l.initialFirst(ids)
		}
		identity, fault := l.node(ids[0]).Identity(), &diskLoss{fleet: l.fleet}
		l.record("%s of %v", nemesis.DiskLossName, ids[:(len(ids)-1)/2])
		if err := fault.lose(ids[:(len(ids)-1)/2]); err != nil {
			return err
		}
		pause(ctx, time.Duration(l.random.IntN(3000))*time.Millisecond)
		if _, err := fault.Stop(nemesis.Target{}); err != nil || !l.awaitAllReady() {
			return err
		}
		for _, id := range fault.lost {
			if node := l.node(id); node != nil && node.Identity() != identity {
				l.violate("a minority that loses its disks rejoins", "%s is ready with the identity %q; want %q", id, node.Identity(), identity)
			}
		}
	}
	return nil
}

// initialFirst moves the initial members to the front.
func (l *liveness) initialFirst(ids []string) []string {
	isLater := func(id string) bool { return !slices.Contains(l.initial(), id) }
	return slices.Concat(slices.DeleteFunc(slices.Clone(ids), isLater), slices.DeleteFunc(ids, func(id string) bool { return !isLater(id) }))
}

// splitOff empties a majority of the initial members, if that is a minority of the voters, and lets
// it bootstrap behind a partition. That second cluster must stop when the partition heals.
func (l *liveness) splitOff(ctx context.Context) error {
	initial := l.initial()
	if !l.has(regrowthName) || !l.has(nemesis.DiskLossName) || !l.awaitAllReady() {
		return nil
	}
	remaining := slices.DeleteFunc(slices.Clone(initial), func(id string) bool { return !slices.Contains(l.IDs(), id) })
	needed := len(initial)/2 + 1
	if len(remaining) < needed || needed > (len(l.peers)-1)/2 {
		return nil
	}
	split, fault := remaining[:needed], &diskLoss{fleet: l.fleet}
	l.record("%v bootstrap behind a partition", split)
	acrossPartition := func(change func(from, to string)) {
		for _, id := range split {
			for _, other := range slices.Concat(l.nodeIDs(), []string{balancerHost}) {
				if !slices.Contains(split, other) {
					change(id, other)
					change(other, id)
				}
			}
		}
	}
	err := fault.lose(split)
	acrossPartition(l.net.Hold)
	safety := l.safety
	l.safety = nil // their logs are not of this cluster
	err = errors.Join(err, l.each(split, l.Dismiss), l.each(split, l.Start))
	l.safety = safety
	pause(ctx, 5*time.Second+time.Duration(l.random.IntN(5000))*time.Millisecond)
	newer := map[string]*cluster.Node{}
	for _, id := range split {
		newer[id] = l.node(id)
	}
	acrossPartition(l.net.Release)
	pause(ctx, splitMax)
	for _, id := range split {
		if node := newer[id]; node != nil && node.Identity() != "" && !errors.Is(node.Err(), cluster.ErrWrongIdentity) {
			l.violate("the newer of two clusters stops when they meet", "%s has the error %v and the role %s after %v; want %v", id, node.Err(), node.Status().Role, splitMax, cluster.ErrWrongIdentity)
		}
	}
	err = errors.Join(err, fault.lose(split))
	for _, id := range split {
		l.readmit(id)
	}
	err = errors.Join(err, l.each(slices.Concat(split, l.mirrors), l.Start))
	l.awaitAllReady()
	return err
}

// splitMax is how long the newer of two clusters may run after they have met.
const splitMax = 5 * time.Second
