package members

import (
	"errors"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestFeatureLevelRisesWhenTheLastMemberIsUpgraded(t *testing.T) {
	testcluster.RunUpgrade(t, "abc", func(t *testing.T, v *testcluster.Virtual) {
		for i, id := range []string{"a", "b", "c"} {
			v.MustBeAt(uint64(protocol.MinLevel))
			if _, err := v.Nodes[v.Leader()].Set(testcluster.Within(t, time.Minute), tree.Path{"upgraded"}, i); err != nil {
				t.Fatal(err)
			}
			v.Upgrade(id)
		}
		v.MustBeAt(uint64(protocol.KnownLevel))
		v.Converged()
	})
}

func TestWriteThatNeedsALevelNamesTheMemberThatDoesNotKnowIt(t *testing.T) {
	testcluster.RunUpgrade(t, "b", func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 1)
		began := time.Now()
		err := scenarios.Inside(v.Nodes["a"]).AwaitLevel(testcluster.Within(t, time.Minute), protocol.KnownLevel)
		if !errors.Is(err, cluster.ErrLevel) || !strings.HasSuffix(err.Error(), "member b runs an older release, or one of its mirrors does") || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		v.Stop("b")
		err = scenarios.Inside(v.Nodes["a"]).AwaitLevel(testcluster.Within(t, time.Minute), protocol.KnownLevel)
		if !errors.Is(err, cluster.ErrLevel) || !strings.Contains(err.Error(), "member b is unreachable") {
			t.Error(err)
		}
		delete(v.Releases, "b")
		v.Start("b")
		if err := scenarios.Inside(v.Nodes["a"]).AwaitLevel(testcluster.Within(t, time.Minute), protocol.KnownLevel); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}

func TestStatusNamesTheMembersThatHoldTheLevelBack(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		expect := func(ids string, level protocol.Level, want string) {
			t.Helper()
			v.MustBeAt(uint64(level))
			for _, id := range ids {
				if got := v.Nodes[string(id)].Status().LevelHeldBack; got != want {
					t.Errorf("%c: got %q, want %q", id, got, want)
				}
			}
		}
		const down = "member c is unreachable (start it, or remove it)"
		v.StartAt(protocol.MinLevel)
		v.Upgrade("a")
		v.Stop("c")
		expect("a", protocol.MinLevel, "member b runs an older release, or one of its mirrors does; "+down)
		v.Upgrade("b")
		expect("ab", protocol.MinLevel, down)
		clear(v.Releases)
		v.Start("c")
		expect("abc", protocol.KnownLevel, "")
	})
}

func TestDowngradeBeforeTheLevelIsRaised(t *testing.T) {
	testcluster.RunUpgrade(t, "ab", func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		v.Stop("c")
		v.Releases["c"] = protocol.MinLevel
		v.Start("c")
		if err := v.Nodes["c"].WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Error(err)
		}
	})
}

// TestOldReleaseReportsUnsupportedLevel covers an unsupported level in the log, in a local
// snapshot and in a snapshot from the leader.
func TestOldReleaseReportsUnsupportedLevel(t *testing.T) {
	short := func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }
	for name, found := range map[string]struct {
		tune  func(*cluster.Config)
		empty bool
	}{
		"log": {}, "snapshot": {tune: short}, "snapshot of the leader": {tune: short, empty: true},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, found.tune, func(t *testing.T, v *testcluster.Virtual) {
				v.MustBeAt(uint64(protocol.KnownLevel))
				v.Stop("c")
				if found.empty {
					delete(v.Disks, "c")
				}
				v.Releases = map[string]protocol.Level{"c": protocol.MinLevel}
				node, err := v.Open("c")
				if err == nil {
					<-node.Done()
					err = node.Err()
				}
				if rejected, ok := errors.AsType[*protocol.LevelError](err); !ok || !errors.Is(err, cluster.ErrVersion) {
					t.Errorf("stopped with %v, %v", rejected, err)
				}
			})
		})
	}
}
