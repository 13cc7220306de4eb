package liveness

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// CopiesName is the fault of a liveness run that starts copies of the members' disks beside the members.
const CopiesName = "copies"

// copyMax is how long a copy may run while it can reach its original.
const copyMax = 12 * time.Second

// startCopies starts copies of some members on other hosts, in half of the runs behind a partition that
// heals later. The copies must stop, or report the conflict if they had their own quorum. Their writes
// must not reach the cluster. It copies only disks that are in memory.
func (l *Scenario) startCopies(ctx context.Context) error {
	if !l.Has(CopiesName) || l.Stores != nil || !l.AwaitAllReady() {
		return nil
	}
	ids := l.shuffledIDs()
	ids, partitioned := ids[:1+l.Random.IntN(len(ids))], l.Random.IntN(2) == 0
	l.Record("%s of %v, partitioned: %v", CopiesName, ids, partitioned)
	across := func(change func(from, to string)) {
		for _, id := range ids {
			for _, original := range l.IDs() {
				change(copyOf(id), original)
			}
		}
	}
	if partitioned {
		across(l.Net.Cut)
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
	across(l.Net.Heal)
	ownQuorum := partitioned && len(ids) > len(l.Peers)/2
	runs := func(node *cluster.Node) bool {
		if ownQuorum && node.Err() == nil {
			return node.Status().Conflict == ""
		}
		return !errors.Is(node.Err(), cluster.ErrExists)
	}
	if !world.Eventually(copyMax, func() bool { return !slices.ContainsFunc(copies, runs) }) {
		l.Violate("a copy stops beside its original", "a copy of %v has not stopped with %q, or reported a conflict of two quorums, after %v", ids, cluster.ErrExists, copyMax)
	}
	for _, id := range l.IDs() {
		if node := l.Node(id); node != nil {
			if _, found := node.Tree().Get(written); found {
				l.Violate("a copy never disturbs its original", "%s has a write that was sent to a copy", id)
			}
		}
	}
	return nil
}

// copyOf turns a member's host name or address into that of its copy.
func copyOf(address string) string { return "copy-" + address }

// openCopy starts a copy of a running member. Its configuration names only the hosts of the copies.
func (l *Scenario) openCopy(ctx context.Context, id string, copied []string) (*cluster.Node, error) {
	logs, snapshots, err := l.Disk(id).Clone()
	if err != nil {
		return nil, err
	}
	cfg := l.Config(id)
	cfg.Peers, cfg.Join = nil, nil
	l.place(&cfg, copyOf(id))
	for _, other := range copied {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: other, Address: copyOf(other + ":7000")})
	}
	if original := l.Config(id); len(original.Join) > 0 {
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
