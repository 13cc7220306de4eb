package liveness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// OldDisksName is the fault of a liveness run whose cluster was restored from the backup of a lost
// one with the same peer list. A minority of the lost cluster's voters then returns with its disks.
// A quorum of them could rightly stop the cluster; splitOff tests that stop.
const OldDisksName = "old-disks"

// predecessor is the lost cluster. It shares the network with its successor, but not the disks.
type predecessor struct {
	*world.World
	// returning holds the voters that keep their disks.
	returning []string
}

// inheritedPath is the item that the predecessor writes.
var inheritedPath = tree.Path{"inherited"}

// losePredecessor runs a cluster of the initial members and so many others that those alone are a
// quorum. It then stops that cluster, and configures the fleet to restore its backup.
func (l *Scenario) losePredecessor(ctx context.Context, initial []string) error {
	if !l.Has(OldDisksName) {
		return nil
	}
	archive := &backup.Archive{Store: backup.Dir(l.T.TempDir())}
	old := world.New(l.T, swarm.Run{Seed: l.Run.Seed, Heartbeat: l.Run.Heartbeat}, l.Bug, func(cfg *cluster.Config) {
		cfg.LeaderWait = time.Minute // SetSettings waits for the first feature level
		cfg.JoinToken, cfg.Backups = world.JoinToken, cluster.BackupConfig{To: archive, Every: time.Second}
		if cfg.Peers = cfg.Peers[:len(initial)]; !slices.Contains(initial, cfg.ID) {
			cfg.Join, cfg.Peers, cfg.Advertise = []string{cfg.Peers[0].Address}, nil, cfg.ID+":7000"
		}
	})
	old.Net, old.Log, old.Safety = l.Net, l.Log, nil
	var joined []string
	for i := range len(initial) + 1 {
		joined = append(joined, fmt.Sprint("old", i+1))
	}
	for _, id := range slices.Concat(initial, joined) {
		old.Peers = append(old.Peers, cluster.Peer{ID: id, Address: id + ":7000"})
		old.ResetDisk(id)
	}
	defer old.StopAll()
	old.StartAll()
	operator := old.Node(old.AwaitLeader())
	err := errors.Join(operator.SetSettings(ctx, cluster.Settings{Voters: len(old.Peers)}),
		l.Each(joined, func(id string) error { return operator.PromoteMember(ctx, id) }))
	_, unwritten := operator.Set(ctx, inheritedPath, true)
	world.Sleep(ctx, 3*time.Second) // for a backup

	l.Random.Shuffle(len(joined), func(i, j int) { joined[i], joined[j] = joined[j], joined[i] })
	l.predecessor = &predecessor{old, joined[:1+l.Random.IntN(len(initial))]}
	tune := l.Tune
	l.Tune = func(cfg *cluster.Config) {
		if tune(cfg); !l.IsMirror(cfg.ID) {
			cfg.Backups.RestoreFrom = archive
		}
	}
	return errors.Join(err, unwritten)
}

// returnOldDisks starts the predecessor's remaining voters, which run until stop is called. The
// probes and the check for unexpected stops show whether they harm the cluster.
func (l *Scenario) returnOldDisks() (stop func()) {
	old := l.predecessor
	if old == nil {
		return func() {}
	}
	for _, id := range l.IDs() {
		if node := l.Node(id); node != nil {
			if _, ok := node.Tree().Get(inheritedPath); !ok {
				l.Violate("a restored cluster has the backup's data", "%s lacks the item %v", id, inheritedPath)
			}
		}
	}
	l.Record("%s of %v", OldDisksName, old.returning)
	for _, id := range old.returning {
		old.StartNode(id)
	}
	return func() {
		for _, id := range old.returning {
			l.CheckStop(id, old.Node(id).Err(), world.ForeignData)
			if old.Node(id).Status().Ready {
				l.Violate("the remains of a lost cluster serve nothing", "%s is ready", id)
			}
		}
		old.StopAll()
	}
}
