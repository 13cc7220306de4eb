package typed

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

type guardedHook struct {
	URL   string      `json:"url"`
	Lock  namedStep   `json:"lock"`
	Steps []namedStep `json:"steps,omitempty"`
}

func setURL(h guardedHook) (guardedHook, error) { h.URL = "new"; return h, nil }

func inRecords(path string) tree.Path {
	return migratedPath.Child(scenarios.Must(tree.ParsePath(path))...)
}

// holdLock takes a mutex. The result checks that it is still held, and can be released and taken again.
func holdLock(t *testing.T, node *cluster.Node, path tree.Path) (check func()) {
	ctx, mutex := testcluster.Within(t, time.Minute), scenarios.Must(recipe.NewMutex(node, path, time.Minute))
	held := scenarios.Must(mutex.Lock(ctx))
	before, _ := node.Tree().Get(path)
	return func() {
		t.Helper()
		if after, _ := node.Tree().Get(path); after.Newest() != before.Newest() {
			t.Errorf("the lock %v has changed to %v", path, after.Value())
		}
		if d, _ := node.Declared(path); !d.Path.Equal(path) {
			t.Errorf("the lock %v is no longer declared", path)
		}
		if err := held.Unlock(ctx); err != nil {
			t.Errorf("unlock %v: %v", path, err)
		}
		again, err := mutex.Lock(ctx)
		if err == nil {
			err = again.Unlock(ctx)
		}
		if err != nil {
			t.Errorf("lock %v again: %v", path, err)
		}
	}
}

func TestMigrateSkipsRecipesAndMigratesTheDataBesideThem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		storeText(t, node, migratedPath, `{"a":{"url":"old"},"b":{"url":"old"},"c":{"steps":{"0":{"name":"s"}}},"d":{"url":"old"}}`)
		var checks []func()
		for _, path := range []string{"migration", "locks.x.y", "b.lock", "c.steps.0.lock"} {
			checks = append(checks, holdLock(t, node, inRecords(path)))
		}
		// No lock can be taken in an array, but an object that has one can become an array.
		step, _ := node.Tree().Get(inRecords("c.steps.0"))
		scenarios.Must(node.Put(ctx, inRecords("c.steps"), tree.ArrayValue(step.Value())))
		scenarios.Must(scenarios.Must(recipe.NewIDs(node, inRecords("ids"), 10)).Next(ctx))
		for _, path := range []tree.Path{inRecords("mail"), inRecords("d"), migratedPath} {
			scenarios.Must(scenarios.Must(recipe.NewQueue(node, path, recipe.QueueConfig{TTL: time.Minute})).Put(ctx, 1))
		}
		before, records := node.Tree(), cluster.NewMap[guardedHook](node, migratedPath)
		expectMigrated(t, records, setURL, 4)
		expectMigrated(t, records, setURL, 0)
		for _, key := range []string{"a", "b", "c", "d"} {
			expectText(t, node, migratedPath.Child(key, "url"), `"new"`)
		}
		for _, path := range []string{"ids", "mail", "d.tasks", "tasks", "locks"} {
			old, existed := before.Get(inRecords(path))
			if item, _ := node.Tree().Get(inRecords(path)); !existed || item.Newest() != old.Newest() {
				t.Errorf("%s has changed from %v to %v", path, old.Value(), item.Value())
			}
		}

		result, err := records.Migrate(ctx, func(h guardedHook) (guardedHook, error) { h.Steps = nil; return h, nil })
		if !errors.Is(err, cluster.ErrWrongKind) || !slices.Equal(result.UnreadableKeys, []string{"c"}) {
			t.Errorf("without the element that holds a lock, Migrate returned %+v, %v", result, err)
		}
		step, _ = node.Tree().Get(inRecords("c.steps.0"))
		scenarios.Must(node.Put(ctx, inRecords("c.steps"), map[string]tree.Value{"0": step.Value()}))
		for _, check := range checks {
			check()
		}
	})
}

func TestMigrateHidesALockFromAMapType(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		storeText(t, node, migratedPath, `{"a":{"old":1}}`)
		defer holdLock(t, node, inRecords("a.lock"))()
		expectMigrated(t, cluster.NewMap[map[string]int](node, migratedPath), func(map[string]int) (map[string]int, error) {
			return map[string]int{"new": 2}, nil
		}, 1)
		expectText(t, node, inRecords("a.new"), `2`)
		expectText(t, node, inRecords("a.old"), `null`)
	})
}

func TestMigrateSkipsARecipeThatIsDeclaredMeanwhile(t *testing.T) {
	own := cluster.Recipe{Path: inRecords("b"), Kind: "own", Class: cluster.ClassProgress, Accepts: func(cluster.Existing) bool { return true }}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		records := cluster.NewMap[guardedHook](node, migratedPath)
		migrateDuring := func(declare func()) {
			storeText(t, node, migratedPath, `{"a":{"url":"old"},"b":{}}`)
			once := sync.OnceFunc(declare)
			expectMigrated(t, records, func(h guardedHook) (guardedHook, error) { once(); return setURL(h) }, 1)
		}
		var check func()
		migrateDuring(func() { check = holdLock(t, node, own.Path) })
		check()

		migrateDuring(func() { scenarios.MustApply(t, node, cluster.Declare(own)) })
		expectText(t, node, own.Path, `{}`)
	})
}

func TestMigrateShowsASequenceInsideAnEntryAndKeepsIt(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		storeText(t, node, migratedPath, `{"a":{"Copy":0}}`)
		scenarios.Must(scenarios.Must(recipe.NewIDs(node, inRecords("a.Last"), 10)).Next(ctx))
		records := cluster.NewMap[map[string]int](node, migratedPath)
		copyLast := func(p map[string]int) (map[string]int, error) {
			return map[string]int{"Last": 0, "Copy": p["Last"]}, nil
		}
		expectMigrated(t, records, copyLast, 1)
		expectMigrated(t, records, copyLast, 0)
		expectText(t, node, inRecords("a"), `{"Copy":10,"Last":10}`)
	})
}
