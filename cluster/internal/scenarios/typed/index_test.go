package typed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestIndexIsCurrentAfterEachWrite(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		random := rand.New(rand.NewPCG(1, 2))
		node := v.Nodes[v.Follower()]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"users", "u0"}, map[string]any{"age": 1}); err != nil {
			t.Fatal(err)
		}
		remove, err := node.AddIndex(tree.Path{"users"}, "age")
		if err != nil {
			t.Fatal(err)
		}
		queries := []tree.Query{
			scenarios.ParseQuery(t, `{"users":{"_":"$key","where":{"age":7}}}`),
			scenarios.ParseQuery(t, `{"users":{"_":"$key","where":{"age":{">=":3,"<":6}}}}`),
			scenarios.ParseQuery(t, `{"users":{"_":1,"order":{"desc":"age"},"limit":3}}`),
			scenarios.ParseQuery(t, `{"users":{"_":"$count","where":{"age":{"exists":false}}}}`),
		}
		for step := range 100 {
			key := fmt.Sprint("u", random.IntN(30))
			op := cluster.Set(tree.Path{"users", key}, map[string]any{"age": random.IntN(10)})
			if random.IntN(5) == 0 {
				op = cluster.Delete(tree.Path{"users", key})
			}
			if random.IntN(7) == 0 {
				op = cluster.Set(tree.Path{"users", key}, map[string]any{"name": "x"})
			}
			if _, err := node.Apply(testcluster.Within(t, time.Minute), op); err != nil {
				t.Fatal(err)
			}
			for _, query := range queries {
				want, _ := query.Eval(node.Tree())
				if got, ok := node.Eval(query); !ok || !got.Equal(want) {
					t.Fatalf("step %d: %v gave %v, want %v", step, query, got, want)
				}
			}
			if step == 80 {
				remove()
				remove()
			}
		}
	})
}

func TestInvalidIndexIsRejected(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		var typed *cluster.Error
		_, err := v.Nodes["a"].AddIndex(tree.Path{"users"}, "a..b")
		if !errors.Is(err, cluster.ErrInvalid) || !errors.As(err, &typed) {
			t.Errorf("error %v", err)
		}
	})
}
