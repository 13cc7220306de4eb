package nodes_test

import (
	"os"
	"testing"

	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// onFormer returns two nodes that run the older release, which is the same binary here.
func onFormer(t *testing.T) (*nodes.Cluster, *testBed, map[string]*fakeNode) {
	t.Helper()
	binary, err := os.Executable()
	must(t, err)
	return runningWith(t, nodes.Config{Count: 2, Former: binary})
}

// install changes a node's binary.
func install(t *testing.T, cluster *nodes.Cluster, h *testBed, id string, upgraded bool) *fakeNode {
	t.Helper()
	must(t, cluster.Kill(id))
	must(t, cluster.Install(id, upgraded))
	must(t, cluster.Start(id))
	return h.next(t)
}

func TestOutdatedReleaseIsUpgradedAfterFullUpgrade(t *testing.T) {
	cluster, h, _ := onFormer(t)
	install(t, cluster, h, "a", true)
	install(t, cluster, h, "b", true)
	install(t, cluster, h, "b", false).send("give up")
	h.next(t).do("ping")
	if crashes := cluster.Crashes(); len(crashes) > 0 || !cluster.Upgraded("b") {
		t.Errorf("crashes %v, upgraded: %v", crashes, cluster.Upgraded("b"))
	}
}

func TestOlderReleaseExitBeforeFullUpgradeIsCrash(t *testing.T) {
	cluster, h, fakes := onFormer(t)
	install(t, cluster, h, "a", true)
	wantOnlyCrash(t, cluster, fakes["b"], "one of two was upgraded")
	if cluster.Upgraded("b") {
		t.Error("the node has another program")
	}
}

func TestUpgradeNeedsOlderRelease(t *testing.T) {
	cluster, _, _ := running(t, 1)
	if cluster.CanUpgrade() == nil || cluster.Install("a", false) == nil || !cluster.Upgraded("a") {
		t.Error("there is a former program")
	}
}

// The older release may not support joining.
func TestJoinedNodeKeepsNewerBinary(t *testing.T) {
	cluster, h, _ := onFormer(t)
	must(t, cluster.Dismiss("a"))
	must(t, cluster.Join("a"))
	h.next(t).do("ping")
	must(t, cluster.Install("a", false))
	if !cluster.Upgraded("a") || cluster.Upgraded("b") {
		t.Errorf("upgraded are a: %v, b: %v; want a alone", cluster.Upgraded("a"), cluster.Upgraded("b"))
	}
}
