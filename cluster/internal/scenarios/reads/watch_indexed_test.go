package reads

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

// Among 100 records, the oldest trees are too far from the index to use it. Among 1,500, all of them use it.
func TestResumedPagesFromAnIndexEqualTheirTrees(t *testing.T) {
	for _, records := range []int{100, 1500} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node, users, random := c.Node("a"), tree.Path{"users"}, rand.New(rand.NewPCG(1, 2))
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			all := make(map[string]any)
			for i := range records {
				all[fmt.Sprint("u", i)] = map[string]int{"score": i}
			}
			_, err := node.Set(t.Context(), users, all)
			check(err)
			_, err = node.AddIndex(users, "score")
			check(err)
			first := node.Tree().Revision()
			trees := map[uint64]*tree.Tree{first: node.Tree()}
			for i := range 60 {
				score := records + random.IntN(i+1)
				if i == 59 {
					score = 2 * records // the last write changes each result
				}
				_, err = node.Set(t.Context(), users.Child(fmt.Sprint("u", random.IntN(records))), map[string]int{"score": score})
				check(err)
				trees[node.Tree().Revision()] = node.Tree()
			}
			for _, text := range []string{"users[order -score limit 5] $value", "users[score > 90 order -score offset 2 limit 3] $key"} {
				query, err := tree.ParseQueryText(text)
				check(err)
				for event, err := range node.Watch(t.Context(), query, cluster.Since(first), cluster.EveryChange()) {
					check(err)
					want, _ := query.Eval(trees[event.Revision])
					if !event.Value.Equal(want) {
						t.Fatalf("%s at revision %d is %v, want %v", text, event.Revision, event.Value, want)
					}
					if event.Revision == node.Tree().Revision() {
						break
					}
				}
			}
		})
	}
}
