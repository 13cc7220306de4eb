package storage

import (
	"context"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// eraseOften lets an erasure take 5 to 7 s, instead of 30 to 40 minutes.
func eraseOften(cfg *cluster.Config) {
	cfg.MirrorToken, cfg.SnapshotAge = scenarios.MirrorToken, 10*time.Second
}

// compactEvery makes a write and compacts the history with a pause between them, until stop is called.
func compactEvery(t *testing.T, node *cluster.Node, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var compacting sync.WaitGroup
	compacting.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			_, _ = node.Apply(ctx, cluster.Add(tree.Path{"load"}, 1)) // only the load matters
			_ = node.CompactHistory(ctx, node.Tree().Revision())
		}
	})
	return func() { cancel(); compacting.Wait() }
}

// mustEraseWholeLog fails the test unless each member soon deletes the entries that the leader has now.
func mustEraseWholeLog(t *testing.T, v *testcluster.Virtual) {
	t.Helper()
	leader := v.Leader()
	last := scenarios.Must(v.Disk(leader).Logs.LastIndex())
	scenarios.MustApply(t, v.Nodes[leader], cluster.Add(tree.Path{"load"}, 1))
	scenarios.Must(0, v.Nodes[leader].CompactHistory(t.Context(), v.Nodes[leader].Tree().Revision()))
	time.Sleep(20 * time.Second)
	for id := range v.Nodes {
		first := scenarios.Must(v.Disk(id).Logs.FirstIndex())
		if first <= last {
			t.Errorf("the log of %s begins at entry %d, want more than %d", id, first, last)
		}
	}
}

func TestSnapshotTransferOutlastsErasures(t *testing.T) {
	tier.Long(t)
	for _, pause := range []time.Duration{time.Second, 9 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			testcluster.Run(t, 3, eraseOften, func(t *testing.T, v *testcluster.Virtual) {
				id, leader := missSnapshot(t, v)
				stop := compactEvery(t, v.Nodes[leader], pause)
				defer stop()
				time.Sleep(20 * time.Second)
				received := watchSnapshots(v.Disk(id), 0)
				limitLinksTo(v, id, 64<<10)
				mustCatchUp(t, v.Start(id), v.Nodes[leader], 2*time.Minute)
				stop()
				count := received.count.Load()
				if count != 1 {
					t.Errorf("%d snapshots were sent", count)
				}
				mustEraseWholeLog(t, v)
			})
		})
	}
}

func TestMirrorsSnapshotOutlastsErasures(t *testing.T) {
	tier.Long(t)
	withTunedMirror(t, eraseOften, func(t *testing.T, v *testcluster.Virtual, open func(int) *cluster.Node) {
		stop := compactEvery(t, v.Node("a"), time.Second)
		defer stop()
		time.AfterFunc(3*time.Second, func() { putItems(t, v.Node("a"), 40, 112<<10) }) // more than the feed keeps
		mustCatchUp(t, open(128<<10), v.Nodes["a"], time.Minute)
		stop()
		mustHaveSentMirrorSnapshots(t, v, 1)
		mustEraseWholeLog(t, v)
	})
}

// Raft's own entries follow the last command after an election, and the snapshot covers them. A mirror never gets them.
func TestIdleMirrorDoesNotDelayAnErasure(t *testing.T) {
	tune := func(cfg *cluster.Config) { cfg.MirrorToken, cfg.SnapshotAge = scenarios.MirrorToken, time.Minute }
	withTunedMirror(t, tune, func(t *testing.T, v *testcluster.Virtual, open func(int) *cluster.Node) {
		mirror := open(1 << 30)
		compact := func() { scenarios.Must(0, mirror.CompactHistory(t.Context(), mirror.Tree().Revision())) }
		compact()
		time.Sleep(2 * time.Second) // the next erasure must wait for this one, and begins when the cluster is idle
		scenarios.MustApply(t, mirror, cluster.Delete(tree.Path{"items"}))
		compact()
		removal := scenarios.Must(v.Disk(v.Leader()).Logs.LastIndex())
		time.Sleep(22 * time.Second) // for the last checkpoint
		v.LeadBy(v.Follower())
		time.Sleep(70 * time.Second)
		for id := range v.Nodes {
			first := scenarios.Must(v.Disk(id).Logs.FirstIndex())
			if first <= removal {
				t.Errorf("the log of %s begins at entry %d, want more than %d", id, first, removal)
			}
		}
	})
}
