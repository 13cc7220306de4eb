package scenarios

import (
	"errors"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// UsersPath is the item that ExpectSkipped reads and reverts.
var UsersPath = tree.Path{"users"}

// ListHistory returns all changes of an item, newest first.
func ListHistory(t *testing.T, node *cluster.Node, path tree.Path) (changes []cluster.ItemChange) {
	t.Helper()
	for change, err := range node.History(t.Context(), path, 0) {
		if err != nil {
			t.Fatal(err)
		}
		changes = append(changes, change)
	}
	return changes
}

// ExpectReverted reverts an item to the revision of want, and compares it with that tree.
func ExpectReverted(t *testing.T, node *cluster.Node, path tree.Path, want *tree.Tree) {
	t.Helper()
	before := node.Tree().Revision()
	revision, err := node.Revert(t.Context(), path, want.Revision())
	if err != nil {
		t.Fatal(err)
	}
	got, _ := node.Tree().Get(path)
	if item, _ := want.Get(path); got.Exists() != item.Exists() || !got.Value().Equal(item.Value()) || revision > before+1 {
		t.Fatalf("%v at revision %d after %d is %.200v, want %.200v", path, revision, before, got.Value().String(), item.Value().String())
	}
}

// ExpectSkipped requires that reads and reverts of revision name the restore as the oldest revision.
func ExpectSkipped(t *testing.T, node *cluster.Node, revision, restore uint64) {
	t.Helper()
	ctx, before := t.Context(), node.Tree()
	_, whole := node.TreeAt(ctx, revision)
	_, part := node.TreeAt(ctx, revision, tree.Subtree(UsersPath))
	_, revert := node.Revert(ctx, UsersPath, revision)
	for _, err := range []error{whole, part, revert} {
		if gone, ok := errors.AsType[*cluster.CompactedError](err); !ok || gone.Revision != revision || gone.Oldest != restore || !strings.Contains(err.Error(), "never had") {
			t.Fatalf("%s, %d revisions before the restore: %v", node.Status().ID, restore-revision, err)
		}
	}
	if node.Tree() != before {
		t.Fatalf("the tree has become %v", node.Tree().Root().Value())
	}
}
