package owned_test

import (
	"crypto/rand"
	"testing"
	"time"

	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// laggingNode has no lifetimes, and catches up just after it has reported that an item has no lease.
type laggingNode struct{ now, next *tree.Tree }

func (n *laggingNode) Tree() *tree.Tree { return n.now }

func (*laggingNode) Owners(tree.Path) (ephemeral, dependent bool) { return false, false }

func (n *laggingNode) Lease(tree.Path) (time.Duration, bool) {
	n.now = n.next
	return 0, false
}

func TestChildWithoutALifetimeIsAnEntryOnlyIfItArrivesDuringTheLookup(t *testing.T) {
	lock, before := tree.Path{"lock"}, tree.New()
	path, edit := lock.Child(rand.Text()), before.Edit()
	err := edit.Set(path, tree.BoolValue(true))
	if err != nil {
		t.Fatal(err)
	}
	edit.Commit()
	after := edit.Tree()
	child, _ := after.Get(path)
	if !owned.IsEntry(&laggingNode{before, after}, lock, child) {
		t.Error("a child that has just arrived is not an entry")
	}
	if owned.IsEntry(&laggingNode{after, after}, lock, child) {
		t.Error("a permanent child is an entry")
	}
}
