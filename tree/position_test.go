package tree_test

import (
	"slices"
	"strconv"
	"testing"

	"example.com/gstate/tree"
)

// TestChildrenFromAPosition checks pagination against the full list of children, in published trees
// and in a draft, whose pages have no cached sizes.
func TestChildrenFromAPosition(t *testing.T) {
	edit := tree.New().Edit()
	for n := range 5000 {
		if err := edit.Insert(tree.Path{"k", strconv.Itoa(2 * (n * 7919 % 5000))}, tree.NullValue()); err != nil {
			t.Fatal(err)
		}
		if !slices.Contains([]int{0, 1, 62, 63, 64, 127, 1000, 4096, 4999}, n) {
			continue
		}
		draft, _ := edit.Get(tree.Path{"k"})
		checkPositions(t, draft)
		edit.Commit()
		published, _ := edit.Tree().Get(tree.Path{"k"})
		checkPositions(t, published)
	}
	leaf, _ := edit.Get(tree.Path{"k", "0"})
	checkPositions(t, leaf)
	checkPositions(t, tree.Item{})
}

func checkPositions(t *testing.T, item tree.Item) {
	t.Helper()
	var keys []string
	for key := range item.Children() {
		keys = append(keys, key)
	}
	for position := -1; position <= len(keys)+1; position++ {
		var got []string
		for key, child := range item.ChildrenFrom(position) {
			if got = append(got, key); child.Key() != key || len(got) == 70 {
				break
			}
		}
		from := min(max(position, 0), len(keys))
		if want := keys[from:min(from+70, len(keys))]; !slices.Equal(got, want) {
			t.Fatalf("from %d of %d: %q, want %q", position, len(keys), got, want)
		}
	}
	for position, key := range keys {
		if got := item.Position(key); got != position {
			t.Errorf("position of %s among %d is %d, want %d", key, len(keys), got, position)
		}
		number, _ := strconv.Atoi(key)
		if got := item.Position(strconv.Itoa(number + 1)); got != position+1 {
			t.Errorf("position behind %s among %d is %d, want %d", key, len(keys), got, position+1)
		}
	}
}
