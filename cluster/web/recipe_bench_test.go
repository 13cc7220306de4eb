package web_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// BenchmarkRecipePages reads pages of 100 from the middle of n locks, and of three queues with n tasks each.
func BenchmarkRecipePages(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
		if err != nil {
			b.Fatal(err)
		}
		const due int64 = 4e12
		var ops []cluster.Op
		for i := range n {
			key, task := fmt.Sprint(i), map[string]any{"value": i, "deliveries": 0}
			lock := tree.Path{"locks", key}
			ops = append(ops, cluster.Insert(lock.Child("e"), true), cluster.Expire(lock.Child("e"), time.Hour), cluster.Declare(recipe.LockAt(lock)))
			for _, path := range []tree.Path{{"waiting", "tasks", key}, {"dead", "dead", key}, {"delayed", "delayed", fmt.Sprint(due + int64(i)), "tasks", key}} {
				ops = append(ops, cluster.Insert(path, task))
				if i == 0 {
					ops = append(ops, cluster.Declare(cluster.Recipe{Path: path[:1], Kind: recipe.KindQueue}))
				}
			}
			if i%100 == 99 {
				if _, err := node.Apply(b.Context(), ops...); err != nil {
					b.Fatal(err)
				}
				ops = nil
			}
		}
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for _, page := range [][2]string{
			{"locks", fmt.Sprint("recipes?state=true&after=lock:locks.", n/2)},
			{"waiting", fmt.Sprint("queue/tasks?path=waiting&after=tasks.%22%22.", n/2)},
			{"delayed", fmt.Sprint("queue/tasks?path=delayed&after=delayed.", due+int64(n/2), ".0")},
			{"dead", fmt.Sprint("queue/tasks?path=dead&after=dead.%22%22.", n/2)},
			{"count-waiting", "recipe?path=waiting"}, {"count-delayed", "recipe?path=delayed"}, {"count-dead", "recipe?path=dead"},
		} {
			b.Run(fmt.Sprint(page[0], "/", n), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					response := httptest.NewRecorder()
					handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/"+page[1], nil))
					if response.Code != http.StatusOK {
						b.Fatal(response.Body)
					}
					b.ReportMetric(float64(response.Body.Len()), "response-B")
				}
			})
		}
		node.Close()
	}
}
