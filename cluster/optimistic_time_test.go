package cluster_test

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
)

// A transaction that ordered timestamps differently from the members would never commit.
func TestTransactionOrdersTimestampsAsTheMembersDo(t *testing.T) {
	beforeAndAfterUpgrade(t, func(t *testing.T, node *cluster.Node, upgraded bool) {
		noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		mustApplyOps(t, node, cluster.Put(path("due"), map[string]time.Time{"a": noon, "b": noon.Add(time.Millisecond)}))
		query, want := parseQuery(t, `{"_":"$key","order":""}`).At(path("due")), `["b","a"]`
		if upgraded {
			want = `["a","b"]`
		}
		for _, writes := range [][]cluster.Op{nil, {cluster.Add(path("n"), 1)}} {
			_, err := node.Transact(within(t, time.Second), func(tx *cluster.Tx) error {
				if got, _ := tx.Query(query); got.String() != want {
					t.Errorf("got %v, want %s", got, want)
				}
				return tx.Do(writes...)
			})
			if err != nil {
				t.Errorf("with %d writes: %v", len(writes), err)
			}
		}
	})
}
