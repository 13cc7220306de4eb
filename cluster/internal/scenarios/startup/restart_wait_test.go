package startup

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestRestartedMemberHasItsWritesWhenOpenReturns(t *testing.T) {
	tier.Long(t)
	for name, stop := range map[string]func(*testcluster.Virtual, string){"stop": (*testcluster.Virtual).Stop, "kill": (*testcluster.Virtual).Kill} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				for i, downtime := range []time.Duration{0, 0, 0, time.Second, time.Minute, 10 * time.Minute} {
					id := v.Leader()
					if i%2 == 1 {
						id = map[string]string{"a": "b", "b": "c", "c": "a"}[id]
					}
					v.MustApply(id, cluster.Put(storedCount, i))
					stop(v, id)
					time.Sleep(downtime)
					node := v.Start(id)
					got, exists := node.Eval(tree.Subtree(storedCount))
					if !exists || got.Int() != int64(i) {
						t.Fatalf("after %v, %s has %v, want %d", downtime, id, got, i)
					}
					wantCount(t, node, i)
				}
			})
		})
	}
}

func TestOpenDoesNotWaitForVotersThatAreDown(t *testing.T) {
	testcluster.Run(t, 5, nil, func(t *testing.T, v *testcluster.Virtual) {
		countUp(v, 3)
		v.StopAll()
		began := time.Now()
		v.Start("a")
		got, err := cluster.NewSetting(v.Start("b"), storedCount, -1).Get()
		if got != -1 || !errors.Is(err, cluster.ErrNotReady) || time.Since(began) > 100*time.Millisecond {
			t.Errorf("without a quorum: %d, %v after %v", got, err, time.Since(began))
		}
		for _, id := range []string{"c", "d", "e"} {
			wantCount(t, v.Start(id), 3)
		}
		t.Logf("five members opened in %v", time.Since(began))
	})
}
