package typed

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestTypedReadSeesAWriteOfAnotherNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, mirror := t.Context(), scenarios.OpenMirrorOn(t, c, "mirror")
		written := cluster.NewMap[string](c.Node(c.Leader()), tree.Path{"sessions"})
		late := mirror.Status().Upstream
		if late == c.Leader() {
			t.Fatal("the mirror follows the leader")
		}
		c.Lag(late, 200*time.Millisecond)
		for _, node := range []*cluster.Node{c.Node(late), mirror} {
			sessions := cluster.NewMap[string](node, tree.Path{"sessions"})
			if _, err := written.Put(ctx, "s", "anna"); err != nil {
				t.Fatal(err)
			}
			if stale, _ := sessions.Get("s"); stale.Exists {
				t.Fatal("the node does not lag")
			}
			if got, err := sessions.Read(ctx, "s"); err != nil || got.Key != "s" || got.Value != "anna" {
				t.Errorf("after the login: %+v, %v", got, err)
			}
			if _, err := cluster.NewRef[int](node, tree.Path{"sessions", "s"}).Read(ctx); !errors.Is(err, cluster.ErrWrongKind) {
				t.Errorf("as another type: %v", err)
			}
			if _, err := written.Delete(ctx, "s"); err != nil {
				t.Fatal(err)
			}
			if got, err := sessions.Ref("s").Read(ctx); err != nil || got.Exists {
				t.Errorf("after the logout: %+v, %v", got, err)
			}
			time.Sleep(time.Second)
		}
		c.Network().Isolate(late)
		if _, err := cluster.NewRef[string](c.Node(late), tree.Path{"x"}).Read(testcluster.Within(t, time.Second)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a quorum: %v", err)
		}
	}, scenarios.AcceptMirrors)
}

func TestUpdateKeepsADurationThatWasStoredAsText(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		type timeouts struct{ Idle, Read time.Duration }
		ctx, node := t.Context(), v.Node(v.Leader())
		if _, err := node.Put(ctx, tree.Path{"t"}, map[string]string{"Idle": "30m", "Read": "1s"}); err != nil {
			t.Fatal(err)
		}
		_, err := cluster.NewRef[timeouts](node, tree.Path{"t"}).Update(ctx, func(old timeouts) (timeouts, error) {
			return timeouts{old.Idle, 2 * old.Read}, nil
		})
		if item, _ := node.Tree().Get(tree.Path{"t"}); err != nil || item.Value().String() != `{"Idle":"30m","Read":2000000000}` {
			t.Errorf("got %v, %v", item.Value(), err)
		}
	})
}
