package cluster_test

import (
	"errors"
	"slices"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func TestOnceSeesTheEarlierOperationsOfItsWrite(t *testing.T) {
	marker := path("seen", "a")
	once := cluster.Once(marker, cluster.Add(path("n"), 1))
	for name, test := range map[string]struct {
		between cluster.Op
		want    int64
	}{
		"the marker stays":      {cluster.Set(path("other"), 1), 1},
		"the marker is deleted": {cluster.Delete(marker), 2},
		"its parent is deleted": {cluster.Delete(path("seen")), 2},
	} {
		ops := slices.Concat(once, []cluster.Op{test.between}, once, []cluster.Op{cluster.Add(path("n"), 0)})
		if _, result, err := (cluster.Transaction{Then: ops}).Try(tree.New()); err != nil || result.Value(5).Int() != test.want {
			t.Errorf("%s: %v, %v", name, result.Values(), err)
		}
	}
}

func TestOnceRefusesWhatItCannotDrop(t *testing.T) {
	add := cluster.Add(path("n"), 1)
	for name, ops := range map[string][]cluster.Op{
		"a condition":   {add.If(cluster.Missing(path("n")))},
		"a declaration": {cluster.Declare(cluster.Recipe{Path: path("n"), Kind: "n"})},
		"Once":          cluster.Once(path("inner"), add),
		"a bad value":   {cluster.Set(path("n"), func() {})},
	} {
		if _, _, err := (cluster.Transaction{Then: cluster.Once(path("seen"), ops...)}).Try(tree.New()); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
