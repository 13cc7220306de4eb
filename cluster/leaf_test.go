package cluster_test

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

func TestFirstWritesOfANewClusterKeepLeaves(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		ctx, node := within(t, time.Minute), v.nodes["b"]
		host, port := cluster.Insert(path("hosts", "db"), "10.0.0.5"), cluster.Insert(path("hosts", "db", "port"), 5432)
		if _, err := node.Apply(ctx, host, port); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("Apply: %v", err)
		}
		mustApply(t, node, host)
		if _, _, err := (cluster.Transaction{Then: []cluster.Op{port}}).Try(node.Tree()); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("Try: %v", err)
		}
		// The failure depends on the leaf, so removing the leaf must cause a retry.
		var failures []error
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			if failures = append(failures, tx.Do(port)); len(failures) == 1 {
				mustApply(t, node, cluster.Remove(path("hosts", "db")))
			}
			return failures[len(failures)-1]
		})
		if err != nil || !errors.Is(failures[0], cluster.ErrWrongKind) {
			t.Errorf("Transact: %v after %v", err, failures)
		}
	})
}
