package limits

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestLimitsThatAreLoweredHoldOnEveryMember also checks that existing items above the limits can
// still be deleted.
func TestLimitsThatAreLoweredHoldOnEveryMember(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		ctx, large := testcluster.Within(t, time.Minute), tree.Path{"large"}
		if _, err := v.Nodes["a"].Insert(ctx, large, "0123456789"); err != nil {
			t.Fatal(err)
		}
		if err := v.Nodes["b"].SetSettings(ctx, cluster.Settings{ValueBytes: 9}); err != nil {
			t.Fatal(err)
		}
		v.Joined("d")
		for id, node := range v.Nodes {
			if _, err := node.Update(ctx, large, "9876543210"); !errors.Is(err, cluster.ErrTooLarge) {
				t.Errorf("%s: %v", id, err)
			}
			if got := node.Settings(); got != (cluster.Settings{KeyBytes: 1024, Depth: 64, ValueBytes: 9, CommandBytes: 4 << 20, Operations: 4096, Sessions: 8192, Voters: 3}) {
				t.Errorf("%s: %+v", id, got)
			}
		}
		if _, err := v.Nodes["c"].Remove(ctx, large); err != nil {
			t.Error(err)
		}
		v.Converged()
	})
}
