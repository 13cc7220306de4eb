package world

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// DiskLoss kills a minority of the voters, and restarts them with empty disks and their usual
// configuration. It does nothing unless all nodes are ready voters, because the cluster would
// otherwise lose its quorum for good.
type DiskLoss struct {
	Fleet *Fleet
	// Lost holds the members that lost their disks last.
	Lost []string
}

// Name implements nemesis.Nemesis.
func (d *DiskLoss) Name() string { return nemesis.DiskLossName }

// Kind implements nemesis.Nemesis.
func (d *DiskLoss) Kind() nemesis.Kind { return nemesis.Node }

// Available implements nemesis.Nemesis.
func (d *DiskLoss) Available() error { return nil }

// Lasts implements nemesis.Nemesis.
func (d *DiskLoss) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 8, period / 2
}

// Start chooses a minority that includes the target, and calls Lose.
func (d *DiskLoss) Start(target nemesis.Target) (string, error) {
	f := d.Fleet
	if d.Lost = nil; !Eventually(changeWait, f.isWhole) {
		return "", nil
	}
	others := f.Others(target.Node)
	target.Random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	lost := append(others[:target.Random.IntN(max(1, (len(f.Peers)-1)/2))], target.Node)
	err := d.Lose(slices.DeleteFunc(lost, f.mayMoveAfterJoining))
	return strings.Join(d.Lost, " "), err
}

// Lose kills the given members and empties their disks.
func (d *DiskLoss) Lose(ids []string) error {
	d.Lost = slices.Sorted(slices.Values(ids))
	return errors.Join(d.Fleet.Each(d.Lost, d.Fleet.Kill), d.Fleet.Each(d.Lost, d.Fleet.EmptyDisk))
}

// Stop restarts the members that have lost their disks.
func (d *DiskLoss) Stop(nemesis.Target) (string, error) {
	if len(d.Lost) == 0 {
		return "", nil
	}
	return fmt.Sprintf("%d disks lost", len(d.Lost)), d.Fleet.Each(d.Lost, d.Fleet.Start)
}

// Heal starts all members that are down.
func (d *DiskLoss) Heal() error { return d.Fleet.Each(d.Fleet.IDs(), d.Fleet.Start) }

// changeWait is how long a fault waits for the cluster to recover from the previous one.
const changeWait = 2 * time.Second

// isWhole reports whether there are at least three nodes, and all are ready voters that are meant to stay.
func (f *Fleet) isWhole() bool {
	f.state.Lock()
	leaving := slices.ContainsFunc(f.IDs(), func(id string) bool { return f.state.members.dismissed[id] || f.state.originals[id] != nil })
	f.state.Unlock()
	return !leaving && len(f.Peers) >= 3 && !slices.ContainsFunc(f.IDs(), func(id string) bool {
		node := f.Node(id)
		return node == nil || !node.Status().Ready || slices.ContainsFunc(node.Members(), func(m cluster.Member) bool {
			return !m.Voter && slices.Contains(f.IDs(), m.ID)
		})
	})
}

// mayMoveAfterJoining reports whether a node that starts by joining may get another address in this
// run. Without its disk, such a voter is readmitted only at its old address.
func (f *Fleet) mayMoveAfterJoining(id string) bool {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.members.joins[id] && (slices.Contains(f.Run.Nemeses, nemesis.MoveName) || slices.Contains(f.Run.Nemeses, nemesis.MoveAllName))
}
