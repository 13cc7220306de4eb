package typed

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// uniqueNames returns the functions save and remove of "Unique fields" in docs/typed-data.md.
func uniqueNames(ctx context.Context, node *cluster.Node) (func(id, name string) error, func(id string) error) {
	type User struct{ Name string }
	users := cluster.NewMap[User](node, tree.Path{"accounts", "users"})
	names := cluster.NewMap[string](node, tree.Path{"accounts", "names"})

	// freeName deletes the lookup key of a user's current name, if that key belongs to the user.
	freeName := func(tx *cluster.Tx, id string) error {
		old, exists, err := users.Ref(id).GetIn(tx)
		if err != nil || !exists {
			return err
		}
		name := names.Ref(old.Name)
		if owner, _, err := name.GetIn(tx); err != nil || owner != id {
			return err
		}
		return tx.Do(cluster.Delete(name.Path()))
	}
	save := func(id string, user User) error {
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			if err := freeName(tx, id); err != nil {
				return err
			}
			return tx.Do(append(names.Ref(user.Name).InsertOps(id), users.Ref(id).PutOps(user)...)...)
		})
		return err
	}
	remove := func(id string) error {
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			if err := freeName(tx, id); err != nil {
				return err
			}
			return tx.Do(cluster.Delete(users.Ref(id).Path()))
		})
		return err
	}
	return func(id, name string) error { return save(id, User{name}) }, remove
}

func TestManualHasTheTestedPatternForUniqueFields(t *testing.T) {
	read := func(name string) string {
		return strings.ReplaceAll(string(scenarios.Must(os.ReadFile(name))), "\t", "")
	}
	_, section, _ := strings.Cut(read("../../../../docs/typed-data.md"), "## Unique fields")
	_, code, found := strings.Cut(section, "```go")
	if code, _, _ = strings.Cut(code, "```"); !found || !strings.Contains(read("unique_test.go"), code) {
		t.Errorf("uniqueNames differs from the manual:%s", code)
	}
}

func TestUniqueFieldByLookupKey(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids, errs := []string{"a1", "a2", "b1", "b2", "c1", "c2"}, make([]error, 6)
		var group sync.WaitGroup
		for i, id := range ids {
			save, _ := uniqueNames(t.Context(), c.Node(id[:1]))
			group.Go(func() { errs[i] = save(id, "Anna") })
		}
		group.Wait()
		node, winner := c.Node("a"), ids[slices.Index(errs, nil)]
		if others := slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, cluster.ErrExists) }); len(others) != 1 {
			t.Fatalf("results other than ErrExists: %v", others)
		}
		save, remove := uniqueNames(t.Context(), node)
		scenarios.Must(0, errors.Join(save(winner, "Bert"), save(winner, "Bert"), save("d", "Anna"), remove(winner)))
		// These records were written without the pattern, and must not free the name of d.
		for _, id := range []string{"e", "f"} {
			scenarios.Must(node.Put(t.Context(), tree.Path{"accounts", "users", id, "Name"}, "Anna"))
		}
		scenarios.Must(0, errors.Join(save("e", "Emil"), remove("f")))
		if names, _ := node.Tree().Get(tree.Path{"accounts", "names"}); names.Value().String() != `{"Anna":"d","Emil":"e"}` {
			t.Errorf("the lookup keys are %v", names.Value())
		}
	})
}

func TestUniqueFieldSurvivesExportAndRevert(t *testing.T) {
	for _, way := range []string{"export", "revert"} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			ctx, node := t.Context(), c.Node("a")
			save, remove := uniqueNames(ctx, node)
			scenarios.Must(0, errors.Join(save("1", "Anna"), save("2", "Bert")))
			// Saving a record again makes a dependent lookup key plain.
			scenarios.Must(node.Apply(ctx, cluster.KeepWhile(tree.Path{"accounts", "names", "Anna"}, tree.Path{"accounts", "users", "1"})))
			scenarios.Must(0, save("1", "Anna"))
			backup := scenarios.Must(node.Backup(ctx, new(strings.Builder)))
			if omitted := backup.Temporary(); len(omitted) > 0 {
				t.Fatalf("an export would omit %v", omitted)
			}
			scenarios.Must(0, errors.Join(remove("1"), save("2", "Carl"), save("3", "Anna")))
			if way == "export" {
				scenarios.Must(node.Restore(ctx, cluster.Backup{Tree: backup.Tree}, nil))
			} else {
				scenarios.Must(node.Revert(ctx, tree.Path{"accounts"}, backup.Tree.Revision()))
			}
			for _, name := range []string{"Anna", "Bert"} {
				if err := save("4", name); !errors.Is(err, cluster.ErrExists) {
					t.Errorf("%s: a second %s: %v", way, name, err)
				}
			}
			if err := errors.Join(save("2", "Carl"), remove("1"), save("4", "Anna"), save("5", "Bert")); err != nil {
				t.Errorf("%s: a free name: %v", way, err)
			}
		})
	}
}
