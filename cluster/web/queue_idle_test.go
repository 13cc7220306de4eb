package web_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

func TestIdleQueueIsListedAndIsNotMissing(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		applyAll(t, node, cluster.Set(tree.Path{"n"}, 1))
		jobs, err := recipe.NewJobs[int](node, tree.Path{"app", "mail"}, recipe.QueueConfig{})
		if err != nil {
			t.Fatal(err)
		}
		var working sync.WaitGroup
		defer working.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		working.Go(func() { _ = jobs.Work(ctx, 1, func(context.Context, *recipe.Job[int]) error { return nil }) })
		time.Sleep(time.Second)
		for path, want := range map[string]int{"app": 1, "app.mail": 1, "other": 0, "app.mail.tasks": 0} {
			page := decode[api.Recipes](t, expect(t, 200, askAs(t, withPolicy(t, node, "read "+path), "read "+path, "GET /v1/recipes?path="+path)))
			if len(page.Recipes) != want || page.Within != nil {
				t.Errorf("a caller that may read only %s sees %+v", path, page)
			}
			revert := fmt.Sprint("POST /v1/history/revert?path=", path, "&rev=", node.Tree().Revision())
			if r := decode[api.Revert](t, expect(t, 200, ask(t, node, revert))); r.Missing != (want == 0) {
				t.Errorf("the revert of %s has missing = %v", path, r.Missing)
			}
		}
	})
}
