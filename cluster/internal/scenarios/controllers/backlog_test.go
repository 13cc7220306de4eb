package controllers

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
)

const badSpec = 7

func failOnBadSpec(ctx context.Context, entry *reconciliation) error {
	if entry.Value.Spec == badSpec {
		return errors.New("the spec is bad")
	}
	return copySpec(ctx, entry)
}

func TestRestoreLeavesNoOldFailuresInTheMetrics(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		putApps(t, node, 3, 1)
		good := node.Tree().Revision()
		putApps(t, node, 5, badSpec)
		defer reconcile(t, node, "a", failOnBadSpec)()
		c.Advance(7 * time.Second)
		expectMetric(t, node, "failing_entries", 5, 5)
		var backup bytes.Buffer
		scenarios.Must(node.Backup(t.Context(), &backup))

		scenarios.Must(node.Revert(t.Context(), nil, good))
		c.Advance(1100 * time.Millisecond)
		expectReconciled(t, node, "a second after a revert", 3)
		c.Advance(5 * time.Second)
		expectMetric(t, node, "failing_entries", 0, 0)

		scenarios.Must(node.Restore(t.Context(), scenarios.Must(cluster.ReadBackup(&backup)), nil))
		putApps(t, node, 5, 1)
		c.Advance(20 * time.Second)
		expectReconciled(t, node, "after a restore", 5)
		expectMetric(t, node, "failing_entries", 0, 0)
	})
}

func TestInstanceThatWaitsForItsNameClearsNoFailures(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		putApps(t, node, 2, badSpec)
		defer reconcile(t, node, "a", failOnBadSpec)()
		c.Advance(2 * time.Second)
		defer reconcile(t, node, "a", failOnBadSpec)()
		c.Advance(6 * time.Second)
		expectMetric(t, node, "failing_entries", 2, 2)
	})
}

func TestCallThatHangsShowsInTheMetrics(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, release := c.Node("a"), make(chan struct{})
		putApps(t, node, 3, 1)
		defer reconcile(t, node, "a", func(_ context.Context, entry *reconciliation) error {
			if entry.Key == nestedApps(node).key(0) {
				<-release
			}
			return nil
		})()
		c.Advance(time.Second)
		revision := node.Tree().Revision()
		c.Advance(55 * time.Second)
		if writes := node.Tree().Revision() - revision; writes != 0 {
			t.Errorf("%d writes for a call that is only slow", writes)
		}
		c.Advance(15 * time.Second)
		expectMetric(t, node, "waiting_entries", 1, 1)
		expectMetric(t, node, "oldest_age_seconds", 70, 72)
		close(release)
		c.Advance(6 * time.Second)
		expectMetric(t, node, "oldest_age_seconds", 0, 0)
	})
}
