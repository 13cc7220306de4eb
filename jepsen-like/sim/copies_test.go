package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/swarm"
	"example.com/gstate/tree"
)

// copiesName is the fault of a liveness run that starts copies of the members' disks beside the members.
const copiesName = "copies"

// copyMax is how long a copy may run while it can reach its original.
const copyMax = 12 * time.Second

func TestCopiesStopBesideALiveCluster(t *testing.T) {
	for i := range uint64(seedCount()) {
		run := swarm.Run{Seed: *first + i, Kind: livenessKind, Virtual: time.Second, Nodes: 3, Nemeses: []string{regrowthName, copiesName}}
		if got := playWith(t, "", run); got.Outcome != swarm.Pass {
			t.Errorf("%s\n%s\nto reproduce it:\n\t%s", got.Outcome, strings.Join(got.Findings, "\n"), run.Command())
		}
	}
}

// startCopies starts copies of some members on other hosts, in half of the runs behind a partition that
// heals later. The copies must stop, and their writes must not reach the cluster. It copies only disks
// that are in memory.
func (l *liveness) startCopies(ctx context.Context) error {
	if !l.has(copiesName) || l.stores != nil || !l.awaitAllReady() {
		return nil
	}
	ids := l.IDs()
	l.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	ids, partitioned := ids[:1+l.random.IntN(len(ids))], l.random.IntN(2) == 0
	l.record("%s of %v, partitioned: %v", copiesName, ids, partitioned)
	across := func(change func(from, to string)) {
		for _, id := range ids {
			for _, original := range l.IDs() {
				change(copyOf(id), original)
			}
		}
	}
	if partitioned {
		across(l.net.Cut)
	}
	var copies []*cluster.Node
	for _, id := range ids {
		node, err := l.openCopy(ctx, id, ids)
		if err == nil {
			defer node.Close()
			copies = append(copies, node)
		} else if !errors.Is(err, cluster.ErrExists) {
			return err
		}
	}
	written := tree.Path{"written-by-a-copy"}
	for _, node := range copies {
		writing, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, _ = node.Set(writing, written, true) // it succeeds only if the copies are a quorum
		cancel()
	}
	across(l.net.Heal)
	runs := func(node *cluster.Node) bool { return !errors.Is(node.Err(), cluster.ErrExists) }
	if !eventually(copyMax, func() bool { return !slices.ContainsFunc(copies, runs) }) {
		l.violate("a copy stops beside its original", "a copy of %v has not stopped with %q after %v", ids, cluster.ErrExists, copyMax)
	}
	for _, id := range l.IDs() {
		if _, found := l.node(id).Tree().Get(written); found {
			l.violate("a copy never disturbs its original", "%s has a write that was sent to a copy", id)
		}
	}
	return nil
}

// copyOf turns a member's host name or address into that of its copy.
func copyOf(address string) string { return "copy-" + address }

// openCopy starts a copy of a running member. Its configuration names only the hosts of the copies.
func (l *liveness) openCopy(ctx context.Context, id string, copied []string) (*cluster.Node, error) {
	logs, snapshots, err := l.disk(id).clone()
	if err != nil {
		return nil, err
	}
	cfg := l.config(id)
	cfg.Network, cfg.Advertise, cfg.Peers, cfg.Join = l.net.Host(copyOf(id)), copyOf(id+":7000"), nil, nil
	for _, other := range copied {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: other, Address: copyOf(other + ":7000")})
	}
	if original := l.config(id); len(original.Join) > 0 {
		cfg.Join = []string{cfg.Peers[0].Address}
	} else {
		cfg.Peers = original.Peers // without a directory, the list determines the cluster ID
		for i := range cfg.Peers {
			cfg.Peers[i].Address = copyOf(cfg.Peers[i].ID + ":7000")
		}
	}
	cfg.Tune = func(e *cluster.Engine) { e.Logs, e.Stable, e.Snapshots = logs, logs, snapshots }
	return cluster.Open(ctx, cfg)
}

// stableKeys are the keys of the stable store that a restart reads. raft.InmemStore cannot list its keys.
var stableKeys = []string{
	"CurrentTerm", "LastVoteTerm", "LastVoteCand", "AdmittedTerm", "AdmittedIndex", "Identity", "BootstrapIdentity", "InitialAddresses", "Location",
}

// clone is a volume snapshot of a disk that is in use. It reads the log backwards and the Raft snapshot
// last, so that a concurrent compaction leaves no gap.
func (d disk) clone() (*raft.InmemStore, raft.SnapshotStore, error) {
	logs, snapshots := raft.NewInmemStore(), newMemorySnapshots()
	var entries []*raft.Log
	index, err := d.logs.LastIndex()
	for entry := new(raft.Log); d.logs.GetLog(index, entry) == nil; index, entry = index-1, new(raft.Log) {
		entries = append(entries, entry)
	}
	slices.Reverse(entries)
	err = errors.Join(err, logs.StoreLogs(entries))
	for _, key := range stableKeys {
		if value, missing := d.logs.Get([]byte(key)); missing == nil {
			err = errors.Join(err, logs.Set([]byte(key), value))
		}
	}
	snapshots.complete.Store(d.snapshots.(*memorySnapshots).complete.Load())
	return logs, snapshots, err
}
