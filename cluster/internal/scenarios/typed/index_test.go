package typed

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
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

func TestIndexesThatHaveGrownCanBeAddedAfterARestart(t *testing.T) {
	var log scenarios.LogRecorder
	tune := func(cfg *cluster.Config) {
		cfg.MemoryBudget, cfg.Logger = cluster.MinMemoryBudget, cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil)))
	}
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		path, node := tree.Path{"users"}, v.Node(v.Leader())
		names := map[string]int{} // their watch is too large to be exempt from the limit
		for i := range 2000 {
			names[fmt.Sprint("n", i)] = i
		}
		scenarios.MustApply(t, node, cluster.Put(tree.Path{"names"}, names))
		setUp := func(wantWarning bool) {
			t.Helper()
			for i := range 16 {
				if _, err := node.AddIndex(path, fmt.Sprint("f", i)); err != nil {
					t.Fatal(err)
				}
			}
			if warned := strings.Contains(fmt.Sprint(log.Take()), "WARN indexes"); warned != wantWarning {
				t.Errorf("warned: %t, want %t", warned, wantWarning)
			}
			for _, err := range cluster.NewSetting(node, tree.Path{"names"}, names).Watch(testcluster.Within(t, time.Second)) {
				if errors.Is(err, cluster.ErrBusy) {
					t.Errorf("the service's watch: %v", err)
				}
			}
		}
		setUp(false)
		query := scenarios.ParseQuery(t, `{"users":{"_":"$key","where":{"f15":7}}}`)
		for n := 0; node.WorkMemory().Watches < node.WorkMemory().Limit*3/4; {
			users := map[string]any{}
			for ; len(users) < 500; n++ {
				users[fmt.Sprint("u", n)] = map[string]int{"f15": n}
			}
			scenarios.MustApply(t, node, cluster.Set(path, users))
			node.Eval(query) // updates the indexes
		}
		v.Stop("a")
		node = v.Start("a")
		scenarios.Must(node.Read(testcluster.Within(t, time.Minute)))
		setUp(true)
		for _, err := range cluster.NewMap[any](node, path).Watch(testcluster.Within(t, time.Second), cluster.OnlyChanges()) {
			if errors.Is(err, cluster.ErrBusy) {
				t.Errorf("the watch of the indexed map: %v", err)
			}
		}
		if got, _ := node.Eval(query); got.String() != `{"users":["u7"]}` {
			t.Errorf("found %v", got)
		}
	})
}
