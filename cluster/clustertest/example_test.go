package clustertest_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

// user is the record of a toy service.
type user struct {
	Name string `json:"name"`
}

var anna = tree.Path{"users", "anna"}

// renameStale has a deliberate bug: it checks the local tree and then writes, but the node may not have
// applied the user's deletion yet.
func renameStale(ctx context.Context, node *cluster.Node, at tree.Path, name string) error {
	if _, exists := node.Tree().Get(at); !exists {
		return errors.New("no such user")
	}
	_, err := node.Set(ctx, at, user{name})
	return err
}

// rename is the correct version: Update checks that the user exists when the write is applied.
func rename(ctx context.Context, node *cluster.Node, at tree.Path, name string) error {
	_, err := node.Update(ctx, at, user{name})
	return err
}

// TestRename is the documentation's example. It must fail with the bug and pass without it.
func TestRename(t *testing.T) {
	testRename := func(rename func(context.Context, *cluster.Node, tree.Path, string) error) *fakeTB {
		return outcome(t, func(t testing.TB, c *clustertest.Cluster) {
			// The example begins.
			ctx := t.Context()
			leader, late := c.Node(c.Leader()), c.Node(c.Followers()[0])
			leader.Insert(ctx, anna, user{"Anna"})
			c.Converged()
			c.Lag(c.Followers()[0], 300*time.Millisecond)
			_, err := leader.Remove(ctx, anna)
			c.Removed(anna, err)
			rename(ctx, late, anna, "Annabel")
			c.NothingLost() // users.anna: is {"name":"Annabel"}, want nothing
			// The example ends.
		})
	}
	testRename(renameStale).wantFailure(t, `users.anna: is {"name":"Annabel"}, want nothing`)
	if healed := testRename(rename); healed.Failed() {
		t.Errorf("the corrected service fails: %q", healed.failures)
	}
}

// TestTheDocumentationShowsTheExample checks that the documented example matches the tested one.
func TestTheDocumentationShowsTheExample(t *testing.T) {
	_, body, _ := strings.Cut(text(t, "example_test.go"), "// The example begins.\n")
	body, _, found := strings.Cut(body, "// The example ends.\n")
	if !found || !strings.Contains(text(t, "doc.go"), body) {
		t.Errorf("doc.go does not show\n%s", body)
	}
}

// text returns a file's content without the prefix of each line.
func text(t *testing.T, name string) string {
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(content), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(strings.TrimPrefix(line, "//	"))
	}
	return strings.Join(lines, "\n")
}
