package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func TestQueryOverATransactionsOwnLinksIsLimited(t *testing.T) {
	inVirtualTime(t, 1, nil, func(t *testing.T, v *virtual) {
		loop := tree.LinkValue(path("loops"))
		endless := parseQuery(t, strings.Repeat(`{"_":`, 20)+"1"+strings.Repeat("}", 20)).At(path("loops"))
		_, err := v.nodes[v.leader()].Transact(within(t, time.Minute), func(tx *cluster.Tx) error {
			err := tx.Do(cluster.Set(path("loops"), tree.ArrayValue(loop, loop, loop, loop, loop)))
			tx.Query(endless)
			return err
		})
		if !errors.Is(err, cluster.ErrTooLarge) {
			t.Errorf("error %v, want ErrTooLarge", err)
		}
	})
}
