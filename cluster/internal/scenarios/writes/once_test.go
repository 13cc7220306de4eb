package writes

import (
	"errors"
	"slices"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func TestOnceSeesTheEarlierOperationsOfItsWrite(t *testing.T) {
	marker := tree.Path{"seen", "a"}
	once := cluster.Once(marker, cluster.Add(tree.Path{"n"}, 1))
	for name, test := range map[string]struct {
		between cluster.Op
		want    int64
	}{
		"the marker stays":      {cluster.Set(tree.Path{"other"}, 1), 1},
		"the marker is deleted": {cluster.Delete(marker), 2},
		"its parent is deleted": {cluster.Delete(tree.Path{"seen"}), 2},
	} {
		ops := slices.Concat(once, []cluster.Op{test.between}, once, []cluster.Op{cluster.Add(tree.Path{"n"}, 0)})
		if _, result, err := (cluster.Transaction{Then: ops}).Try(tree.New()); err != nil || result.Value(5).Int() != test.want {
			t.Errorf("%s: %v, %v", name, result.Values(), err)
		}
	}
}

func TestOnceRefusesWhatItCannotDrop(t *testing.T) {
	add := cluster.Add(tree.Path{"n"}, 1)
	for name, ops := range map[string][]cluster.Op{
		"a condition":   {add.If(cluster.Missing(tree.Path{"n"}))},
		"a declaration": {cluster.Declare(cluster.Recipe{Path: tree.Path{"n"}, Kind: "n"})},
		"Once":          cluster.Once(tree.Path{"inner"}, add),
		"a bad value":   {cluster.Set(tree.Path{"n"}, func() {})},
	} {
		if _, _, err := (cluster.Transaction{Then: cluster.Once(tree.Path{"seen"}, ops...)}).Try(tree.New()); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
