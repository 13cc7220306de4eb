package writes

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestFirstWritesOfANewClusterKeepLeaves(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node := testcluster.Within(t, time.Minute), v.Nodes["b"]
		host, port := cluster.Insert(tree.Path{"hosts", "db"}, "10.0.0.5"), cluster.Insert(tree.Path{"hosts", "db", "port"}, 5432)
		if _, err := node.Apply(ctx, host, port); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("Apply: %v", err)
		}
		scenarios.MustApply(t, node, host)
		if _, _, err := (cluster.Transaction{Then: []cluster.Op{port}}).Try(node.Tree()); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("Try: %v", err)
		}
		// The failure depends on the leaf, so removing the leaf must cause a retry.
		var failures []error
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			if failures = append(failures, tx.Do(port)); len(failures) == 1 {
				scenarios.MustApply(t, node, cluster.Remove(tree.Path{"hosts", "db"}))
			}
			return failures[len(failures)-1]
		})
		if err != nil || !errors.Is(failures[0], cluster.ErrWrongKind) {
			t.Errorf("Transact: %v after %v", err, failures)
		}
	})
}
