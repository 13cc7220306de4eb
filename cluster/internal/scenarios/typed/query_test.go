package typed

import (
	"errors"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

type thread struct {
	Team    string   `json:"team"`
	Replies []thread `json:"replies,omitempty"`
}

func TestTypedQueryInConditionsAndTransactions(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, all, mark := c.Node("b"), tree.Path{"all", "threads"}, tree.Path{"mark"}
		put := func(key, text string) {
			scenarios.Must(node.Put(t.Context(), all.Child(key), scenarios.Must(tree.ParseJSON([]byte(text)))))
		}
		put("a", `{"team":"red","ip":"x","replies":[{"Team":"blue","ip":"x"}]}`)
		put("b", `{"team":"blue"}`)
		const want = `{"replies":[{"Team":"blue"}],"team":"red"}`
		red := tree.Field("team").In([]string{"red", "pink"})
		ofMap := scenarios.Must(cluster.NewMap[thread](node, all).Query(red))
		ofGroup := scenarios.Must(scenarios.Must(cluster.NewGroup[thread](node, "all.*")).Query(red))
		for key, query := range map[string]tree.Query{"a": ofMap, "threads.a": ofGroup} {
			result, _ := node.Eval(query)
			if result.String() != `{"`+key+`":`+want+`}` {
				t.Fatalf("got %v", result)
			}
			_, err := node.Put(t.Context(), mark, key, cluster.Matches(query, result))
			if err != nil {
				t.Errorf("the unchanged result does not match: %v", err)
			}

			// The first attempt misses an entry, and must be repeated.
			attempts := 0
			scenarios.Must(node.Transact(t.Context(), func(tx *cluster.Tx) error {
				seen, _ := tx.Query(query)
				if attempts++; attempts == 1 {
					if !seen.Equal(result) {
						t.Errorf("the transaction sees %v", seen)
					}
					put("c", `{"team":"pink"}`)
				}
				return tx.Do(cluster.Put(mark, seen.Len()))
			}))
			if count, _ := node.Eval(tree.Subtree(mark)); count.Int() != 2 {
				t.Errorf("the transaction has counted %v entries in %d attempts", count, attempts)
			}
			_, err = node.Put(t.Context(), mark, key, cluster.Matches(query, result))
			if !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("the changed result gives the error %v", err)
			}
			scenarios.Must(node.Remove(t.Context(), all.Child("c")))
		}
	})
}
