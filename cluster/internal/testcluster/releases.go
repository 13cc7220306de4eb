package testcluster

import (
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/fsm"
)

// OpenRelease is like cluster.Open, but simulates a release that supports feature levels up to known.
func OpenRelease(ctx context.Context, cfg cluster.Config, known fsm.Level) (*cluster.Node, error) {
	node, err := testhook.OpenRelease(ctx, cfg, known)
	return node.(*cluster.Node), err
}

// RunUpgrade runs test on three nodes. Those named in earlier start with a release that
// supports only level 0.
func RunUpgrade(t *testing.T, earlier string, test func(t *testing.T, v *Virtual)) {
	Run(t, 0, nil, func(t *testing.T, v *Virtual) {
		v.startWith(earlier, 0)
		test(t, v)
	})
}

// StartAt starts three nodes of a release that supports the given feature level.
func (v *Virtual) StartAt(level fsm.Level) {
	v.startWith("abc", level)
	v.MustBeAt(uint64(level))
}

// startWith starts three nodes. Those named in earlier support feature levels up to known.
func (v *Virtual) startWith(earlier string, known fsm.Level) {
	v.Peers, v.Releases = peerList(3), map[string]fsm.Level{}
	for _, id := range earlier {
		v.Releases[string(id)] = known
	}
	v.StartAll()
}

// Upgrade restarts a node with the current release.
func (v *Virtual) Upgrade(id string) {
	v.T.Helper()
	v.Stop(id)
	delete(v.Releases, id)
	v.Start(id)
	if err := v.Nodes[id].WaitReady(Within(v.T, time.Minute)); err != nil {
		v.T.Fatal(err)
	}
}

// MustBeAt checks that every node is at a feature level.
func (v *Virtual) MustBeAt(level uint64) {
	v.T.Helper()
	time.Sleep(10 * time.Second)
	for id, node := range v.Nodes {
		if got := node.Status().Level; got != level {
			v.T.Errorf("%s is at feature level %d, want %d", id, got, level)
		}
	}
}

// BeforeAndAfterUpgrade runs test on a cluster that has an old member, and on one that has none.
func BeforeAndAfterUpgrade(t *testing.T, test func(t *testing.T, node *cluster.Node, upgraded bool)) {
	for name, old := range map[string]string{"old member": "c", "upgraded": ""} {
		t.Run(name, func(t *testing.T) {
			RunUpgrade(t, old, func(t *testing.T, v *Virtual) {
				v.Leader()
				test(t, v.Nodes["a"], old == "")
			})
		})
	}
}
