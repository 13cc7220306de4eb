package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

func TestSequencesAndPausesSurviveLostResponses(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, nodes := t.Context(), rotating(t, c, true)
		q := nodes.Queue(mailQueue, QueueConfig{})
		options := PutOptions{Sequence: "s", Unique: "u", UniqueWhileWaiting: true}
		succeeds(q.Put(ctx, 1, options))
		first, second := succeeds(q.Take(ctx)), succeeds(q.Put(ctx, 2, options))
		working, stop := context.WithCancel(ctx)
		var worker sync.WaitGroup
		defer worker.Wait()
		defer stop()
		ran := make(chan string, 1)
		worker.Go(func() {
			_ = succeeds(recipe.NewJobs[int](c.Node("a"), mailQueue, recipe.QueueConfig{})).Work(working, 3, func(_ context.Context, job *recipe.Job[int]) error {
				ran <- job.Key()
				return nil
			})
		})
		time.Sleep(time.Second)
		tasks := succeeds(nodes.Tasks(ctx, mailQueue, "", "", 9, Linearizable())).Tasks
		if len(tasks) != 2 || tasks[0].Node == "" || tasks[0].Started.IsZero() || tasks[1].State != api.TaskWaiting || tasks[1].Sequence != "s" {
			t.Fatalf("the tasks are %+v", tasks)
		}
		if err := errors.Join(q.Extend(ctx, first), q.Ack(ctx, first, nil)); err != nil || <-ran != second {
			t.Fatal(err)
		}
		if w := succeeds(nodes.Recipe(ctx, mailQueue, 1, Linearizable())).Queue.Workers; w == nil || w.Count != 3 || w.Nodes["a"] != 3 {
			t.Errorf("the workers are %+v", w)
		}
		for i, call := range []func(context.Context, tree.Path, ...Option) (api.Intervention, error){nodes.ResumeQueue, nodes.PauseQueue, nodes.PauseQueue, nodes.ResumeQueue} {
			if got := succeeds(call(ctx, mailQueue)).Affected; got != i%2 {
				t.Errorf("call %d has affected %d", i, got)
			}
		}
	})
}
