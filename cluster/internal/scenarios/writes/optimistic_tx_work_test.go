package writes

import (
	"errors"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestQueryOverATransactionsOwnLinksIsLimited(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		loop := tree.LinkValue(tree.Path{"loops"})
		endless := scenarios.ParseQuery(t, strings.Repeat(`{"_":`, 20)+"1"+strings.Repeat("}", 20)).At(tree.Path{"loops"})
		_, err := v.Nodes[v.Leader()].Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			err := tx.Do(cluster.Set(tree.Path{"loops"}, tree.ArrayValue(loop, loop, loop, loop, loop)))
			tx.Query(endless)
			return err
		})
		if !errors.Is(err, cluster.ErrTooLarge) {
			t.Errorf("error %v, want ErrTooLarge", err)
		}
	})
}
