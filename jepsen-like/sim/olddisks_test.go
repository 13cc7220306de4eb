package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/swarm"
	"example.com/gstate/tree"
)

// oldDisksName is the fault of a liveness run whose cluster was restored from the backup of a lost
// one with the same peer list. A minority of the lost cluster's voters then returns with its disks.
const oldDisksName = "old-disks"

func TestOldDisksReturnBesideARestoredCluster(t *testing.T) {
	for i := range uint64(seedCount()) {
		run := swarm.Run{Seed: *first + i, Kind: livenessKind, Virtual: time.Second, Nodes: 3, Nemeses: []string{oldDisksName, nemesis.DiskLossName}}
		if got := playWith(t, "", run); got.Outcome != swarm.Pass {
			t.Errorf("%s\n%s\nto reproduce it:\n\t%s", got.Outcome, strings.Join(got.Findings, "\n"), run.Command())
		}
	}
}

// predecessor is the lost cluster. It shares the network with its successor, but not the disks.
type predecessor struct {
	*world
	// returning holds the voters that keep their disks.
	returning []string
}

// inheritedPath is the item that the predecessor writes.
var inheritedPath = tree.Path{"inherited"}

// losePredecessor runs a cluster of the initial members and so many others that those alone are a
// quorum. It then stops that cluster, and configures the fleet to restore its backup.
func (l *liveness) losePredecessor(ctx context.Context, initial []string) error {
	if !l.has(oldDisksName) {
		return nil
	}
	archive := &backup.Archive{Store: backup.Dir(l.t.TempDir())}
	old := newWorld(l.t, swarm.Run{Seed: l.run.Seed, Heartbeat: l.run.Heartbeat}, l.bug, func(cfg *cluster.Config) {
		cfg.LeaderWait = time.Minute // SetSettings waits for the first feature level
		cfg.JoinToken, cfg.Backups = joinToken, cluster.BackupConfig{To: archive, Every: time.Second}
		if cfg.Peers = cfg.Peers[:len(initial)]; !slices.Contains(initial, cfg.ID) {
			cfg.Join, cfg.Peers, cfg.Advertise = []string{cfg.Peers[0].Address}, nil, cfg.ID+":7000"
		}
	})
	old.net, old.log, old.safety = l.net, l.log, nil
	var joined []string
	for i := range len(initial) + 1 {
		joined = append(joined, fmt.Sprint("old", i+1))
	}
	for _, id := range slices.Concat(initial, joined) {
		old.peers = append(old.peers, cluster.Peer{ID: id, Address: id + ":7000"})
		old.renew(id)
	}
	defer old.stopAll()
	old.startAll()
	operator := old.node(old.awaitLeader())
	err := errors.Join(operator.SetSettings(ctx, cluster.Settings{Voters: len(old.peers)}),
		l.each(joined, func(id string) error { return operator.PromoteMember(ctx, id) }))
	_, unwritten := operator.Set(ctx, inheritedPath, true)
	pause(ctx, 3*time.Second) // for a backup

	l.random.Shuffle(len(joined), func(i, j int) { joined[i], joined[j] = joined[j], joined[i] })
	l.predecessor = &predecessor{old, joined[:1+l.random.IntN(len(initial))]}
	tune := l.tune
	l.tune = func(cfg *cluster.Config) {
		if tune(cfg); !l.isMirror(cfg.ID) {
			cfg.Backups.RestoreFrom = archive
		}
	}
	return errors.Join(err, unwritten)
}

// returnOldDisks starts the predecessor's remaining voters, which run until stop is called. The
// probes and the check for unexpected stops show whether they harm the cluster.
func (l *liveness) returnOldDisks() (stop func()) {
	old := l.predecessor
	if old == nil {
		return func() {}
	}
	for _, id := range l.IDs() {
		if node := l.node(id); node != nil {
			if _, ok := node.Tree().Get(inheritedPath); !ok {
				l.violate("a restored cluster has the backup's data", "%s lacks the item %v", id, inheritedPath)
			}
		}
	}
	l.record("%s of %v", oldDisksName, old.returning)
	for _, id := range old.returning {
		old.start(id)
	}
	return func() {
		for _, id := range old.returning {
			if old.node(id).Status().Ready {
				l.violate("the remains of a lost cluster serve nothing", "%s is ready", id)
			}
		}
		old.stopAll()
	}
}
