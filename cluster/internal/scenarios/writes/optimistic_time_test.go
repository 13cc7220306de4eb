package writes

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// A transaction that ordered timestamps differently from the members would never commit.
func TestTransactionOrdersTimestampsAsTheMembersDo(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		scenarios.MustApply(t, node, cluster.Put(tree.Path{"due"}, map[string]time.Time{"a": noon, "b": noon.Add(time.Millisecond)}))
		query, want := scenarios.ParseQuery(t, `{"_":"$key","order":""}`).At(tree.Path{"due"}), `["a","b"]`
		for _, writes := range [][]cluster.Op{nil, {cluster.Add(tree.Path{"n"}, 1)}} {
			_, err := node.Transact(testcluster.Within(t, time.Second), func(tx *cluster.Tx) error {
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
