package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
)

// migrateGroup migrates the group whose pattern begins at migratedPath.
func migrateGroup(ctx context.Context, node *cluster.Node, pattern string, change func(namedStep) (namedStep, error)) (cluster.MigrateResult, error) {
	return scenarios.Must(cluster.NewGroup[namedStep](node, migratedPath.String()+pattern)).Migrate(ctx, change)
}

func renameStep(namedStep) (namedStep, error) { return namedStep{Name: "new"}, nil }

func expectGroupMigrated(t *testing.T, node *cluster.Node, pattern string, want int) {
	t.Helper()
	result, err := migrateGroup(testcluster.Within(t, time.Minute), node, pattern, renameStep)
	if err != nil || result.Changed != want {
		t.Errorf("Migrate of %q = %+v, %v; want %d changes", pattern, result, err, want)
	}
}

func TestGroupMigrateRewritesExactlyTheEntries(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		expectGroupMigrated(t, node, ".*.apps", 0)
		for _, test := range []struct {
			pattern, stored, want string
			changed               int
		}{
			{".*.apps", `{"a":{"apps":{"x":{"more":1,"name":"old"}},"other":{"x":{"name":"old"}}},"b.c":{"apps":{"y":{}}}}`,
				`{"a":{"apps":{"x":{"more":1,"name":"new"}},"other":{"x":{"name":"old"}}},"b.c":{"apps":{"y":{"name":"new"}}}}`, 2},
			{".*.apps", `{"a":1,"b":{"apps":2},"c":{"apps":[{},{"name":"new"},{}]},"d":{}}`,
				`{"a":1,"b":{"apps":2},"c":{"apps":[{"name":"new"},{"name":"new"},{"name":"new"}]},"d":{}}`, 2},
			{".*.p.q.*", `{"a":{"p":{"q":{"b":{"x":{}},"c":{"x":{}}}}}}`, `{"a":{"p":{"q":{"b":{"x":{"name":"new"}},"c":{"x":{"name":"new"}}}}}}`, 2},
			{"", `[{}]`, `[{"name":"new"}]`, 1},
			{".*", `5`, `5`, 0},
		} {
			storeText(t, node, migratedPath, test.stored)
			expectGroupMigrated(t, node, test.pattern, test.changed)
			expectGroupMigrated(t, node, test.pattern, 0)
			expectText(t, node, migratedPath, test.want)
		}
	})
}

func TestGroupMigrateSharesWritesAmongParents(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, tenants := c.Node(c.Leader()), map[string]map[string]namedStep{"large": {}}
		for i := range 300 {
			tenants[fmt.Sprint("t", i)] = map[string]namedStep{"x": {Name: "old"}}
			tenants["large"][fmt.Sprint(i)] = namedStep{Name: "old"}
		}
		scenarios.Must(node.Put(testcluster.Within(t, time.Minute), migratedPath, tenants))
		before := node.Tree().Revision()
		expectGroupMigrated(t, node, ".*", 600)
		expectGroupMigrated(t, node, ".*", 0)
		writes := node.Tree().Revision() - before
		if writes > 3 {
			t.Errorf("600 entries took %d writes, want 3", writes)
		}
	})
}

func TestGroupMigrateRespectsOtherWritersAndReportsWholeKeys(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		storeText(t, node, migratedPath, `{"a":{"x":{"name":"a"}},"b":{"x":{"name":"b"}},"c.d":{"x":7},"e":{"x":{"name":"e"}}}`)
		interfered := false
		result, err := migrateGroup(ctx, node, ".*", func(step namedStep) (namedStep, error) {
			if !interfered {
				interfered = true
				scenarios.Must(node.Delete(ctx, inRecords("a")))
				scenarios.Must(node.Put(ctx, inRecords("b.x.name"), "edited"))
			}
			if len(step.Name) == 1 {
				step.Name = "new"
			}
			return step, nil
		})
		unreadable := []string{migratedPath.Child("c.d", "x").String()}
		if !errors.Is(err, cluster.ErrWrongKind) || result.Changed != 1 || !slices.Equal(result.UnreadableKeys, unreadable) {
			t.Errorf("Migrate = %+v, %v; want 1 change and the unreadable key %q", result, err, unreadable)
		}
		expectText(t, node, migratedPath, `{"b":{"x":{"name":"edited"}},"c.d":{"x":7},"e":{"x":{"name":"new"}}}`)

		refused := errors.New("refused")
		_, err = migrateGroup(ctx, node, ".*", func(step namedStep) (namedStep, error) { return step, refused })
		failure, _ := errors.AsType[*cluster.Error](err)
		if !errors.Is(err, refused) || !failure.Path.Equal(inRecords("b.x")) {
			t.Errorf("Migrate = %v, want the function's error at b.x", err)
		}
	})
}

func TestGroupMigrateSkipsTheRecipesThatItsWildcardsMatch(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		storeText(t, node, migratedPath, `{"a":{"tasks":{"x":{"name":"old"}}},"b":{"tasks":{"x":{"name":"old"}}}}`)
		scenarios.Must(cluster.NewRef[namedStep](node, inRecords("a.tasks.x")).Expire(ctx, time.Hour))
		scenarios.Must(scenarios.Must(recipe.NewQueue(node, inRecords("mail"), recipe.QueueConfig{TTL: time.Minute})).Put(ctx, 1))
		queue, _ := node.Tree().Get(inRecords("mail"))
		tenantLock := scenarios.Must(scenarios.Must(recipe.NewMutex(node, inRecords("a"), time.Minute)).Lock(ctx))
		for _, path := range []string{"lock", "b.lock", "b.tasks.lock", "b.tasks.x.lock"} {
			defer holdLock(t, node, inRecords(path))()
		}
		expectGroupMigrated(t, node, ".*.*", 2)
		expectText(t, node, inRecords("a.tasks.x.name"), `"new"`)
		expectText(t, node, inRecords("b.tasks.x.name"), `"new"`)
		after, _ := node.Tree().Get(inRecords("mail"))
		if after.Newest() != queue.Newest() {
			t.Errorf("the queue has changed to %v", after.Value())
		}
		err := tenantLock.Unlock(ctx)
		if err != nil {
			t.Error(err)
		}
	})
}
