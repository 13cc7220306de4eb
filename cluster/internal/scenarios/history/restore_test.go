package history

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func mustBackUp(t *testing.T, node *cluster.Node) cluster.Backup {
	t.Helper()
	b, err := node.Backup(t.Context(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRestoreIntoANewClusterReusesNoRevisions(t *testing.T) {
	// A service may write the same initial data to the new cluster before the restore.
	for name, seeded := range map[string]bool{"empty": false, "with the backup's content": true} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				old, ctx, x := c.Node(c.Leader()), testcluster.Within(t, time.Hour), tree.Path{"x"}
				last := scenarios.MustApply(t, old, cluster.Set(x, -1)).Revision
				backup := mustBackUp(t, old)
				for i := range 10 {
					last = scenarios.MustApply(t, old, cluster.Set(x, i)).Revision
				}
				for range 2 { // the second cluster is lost too
					time.Sleep(time.Second)
					next := clustertest.New(t, 1)
					node := next.Node(next.Leader())
					if seeded {
						scenarios.MustApply(t, node, cluster.Set(x, -1))
					}
					restored, err := node.Restore(ctx, backup, nil)
					if err != nil || restored <= last || restored >= 1<<53 {
						t.Fatalf("restored at revision %d after %d, with error %v", restored, last, err)
					}
					stale := last
					for i := range 15 {
						last = scenarios.MustApply(t, node, cluster.Set(tree.Path{"y"}, i)).Revision
					}
					if _, err := node.Set(ctx, x, 0, cluster.Unmodified(x, stale)); !errors.Is(err, cluster.ErrConflict) {
						t.Errorf("a condition from the lost cluster: %v", err)
					}
					for event, err := range node.Watch(ctx, tree.Subtree(x), cluster.Since(stale)) {
						if err != nil || !event.Reset {
							t.Errorf("a resumed watch begins with %+v, %v", event, err)
						}
						break
					}
				}
			})
		})
	}
}

func TestRestoreKeepsWhatClientsHold(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		set := func(key string, value any) cluster.Op { return cluster.Set(tree.Path{key}, value) }
		lease := func(key string, ttl time.Duration) cluster.Op { return cluster.Expire(tree.Path{key}, ttl) }
		mustBe := func(when, want string) {
			t.Helper()
			if got := node.Tree().Root().Value().String(); got != want {
				t.Errorf("%s the tree is\n%s, want\n%s", when, got, want)
			}
		}
		scenarios.MustApply(t, node, set("data", 1), set("leaf", 1), set("same", 1), lease("same", time.Hour),
			set("holder", "old"), lease("holder", time.Second), set("node", 1), cluster.Ephemeral(tree.Path{"node"}, 10*time.Second))
		backup := mustBackUp(t, node)
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"holder"}), cluster.Remove(tree.Path{"leaf"}))
		token := scenarios.MustApply(t, node,
			set("data", 2), lease("data", time.Minute), set("same", 2), lease("same", time.Second), set("later", 1),
			set("holder", map[string]any{"part": 1, "kept": 1}), lease("holder", time.Minute),
			cluster.KeepWhile(tree.Path{"holder", "kept"}, tree.Path{"later"}),
			cluster.OnLeave(tree.Path{"holder"}, set("left", true)),
			cluster.Set(tree.Path{"leaf", "below"}, 1), cluster.Expire(tree.Path{"leaf", "below"}, time.Minute),
			set("joined", 1), cluster.Ephemeral(tree.Path{"joined"}, 10*time.Second)).Revision
		if _, err := node.Restore(testcluster.Within(t, time.Minute), backup, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Second)
		mustBe("before the lease ends", `{"data":1,"holder":{"part":1},"joined":1,"leaf":1,"node":1,"same":1}`)
		scenarios.MustApply(t, node, set("data", 1).If(cluster.Held(tree.Path{"holder"}, token)))
		time.Sleep(20 * time.Second)
		mustBe("after it", `{"data":1,"joined":1,"leaf":1,"left":true,"node":1,"same":1}`)
		if got := mustBackUp(t, node).Temporary(); len(got) != 3 {
			t.Errorf("the temporary items are %v, want joined, node and same", got)
		}
	})
}

// The caller gives up between announcing a restore and submitting it.
func TestAbandonedRestoreReleasesItsPreparation(t *testing.T) {
	var abandon atomic.Pointer[func()]
	trace := func(cfg *cluster.Config) {
		cfg.Trace = func(context.Context, cluster.WriteTrace) {
			if f := abandon.Load(); f != nil {
				(*f)()
			}
		}
	}
	testcluster.Run(t, 3, trace, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		node := v.Nodes["a"]
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		abandon.Store(new(func() {
			if scenarios.Inside(node).Preparation() != nil {
				cancel()
			}
		}))
		if _, err := node.Restore(ctx, filled(t, "a"), nil); !errors.Is(err, context.Canceled) || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Fatalf("the restore ended with %v, want a plain cancellation", err)
		}
		abandon.Store(nil)
		for _, want := range []bool{true, false} {
			time.Sleep(3 * time.Second)
			for id, n := range v.Nodes {
				if scenarios.Inside(n).Preparation().Active() != want || n.Tree().Len() != 0 {
					t.Errorf("%s: %d items, preparation active: %v, want %v", id, n.Tree().Len(), !want, want)
				}
			}
		}
		if _, err := node.Restore(t.Context(), filled(t, "a"), nil); err != nil || scenarios.Inside(node).Preparation() != nil {
			t.Errorf("the next restore returned %v, and left the preparation %v", err, scenarios.Inside(node).Preparation())
		}
	})
}
