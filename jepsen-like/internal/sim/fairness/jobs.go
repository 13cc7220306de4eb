package fairness

import (
	"context"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// shareJobs runs Work on every node. First the workers are mostly idle, and must share the jobs. Then older jobs that
// keep postponing themselves could occupy them all, and each new job must still start within one round of those.
func shareJobs(w *world.World) {
	const workers, perNode, takes, rounds, endless = 4, 40, 50 * time.Millisecond, 3, -1
	ctx, cancel := context.WithCancel(w.T.Context())
	var working sync.WaitGroup
	defer working.Wait()
	defer cancel()
	ids := w.NodeIDs()
	started := make(chan int, 1) // the position of the node
	var jobs *recipe.Jobs[int]
	for i, id := range ids {
		own, err := recipe.NewJobs[int](w.Node(id), tree.Path{"shared-jobs"}, recipe.QueueConfig{})
		if jobs = own; err != nil {
			w.T.Fatalf("the harness failed: %v", err)
		}
		working.Go(func() {
			_ = own.Work(ctx, workers, func(ctx context.Context, job *recipe.Job[int]) error {
				if job.Value == endless {
					world.Sleep(ctx, takes)
					return recipe.Postpone(takes)
				}
				select {
				case started <- i:
				case <-ctx.Done():
				}
				return nil
			})
		})
	}
	time.Sleep(time.Second)
	ran := make([]int, len(ids))
	run := func(count int, bound time.Duration) {
		for i := range count {
			_, err := jobs.Put(ctx, i)
			select {
			case node := <-started:
				ran[node]++
			case <-time.After(bound):
				w.Violate("every job starts within a bound", "job %d has not started (error of its put: %v); want that within %v", i, err, bound)
				return
			}
		}
	}
	if run(perNode*len(ids), 2*turnMax); slices.Max(ran) > 2*perNode {
		w.Violate("instances share the jobs", "%v have run %v jobs; want at most %d each", ids, ran, 2*perNode)
	}
	for range rounds * workers * len(ids) {
		if _, err := jobs.Put(ctx, endless); err != nil {
			w.Find("the put of a job failed unexpectedly: %v", err)
		}
	}
	run(5, 2*rounds*(takes+turnMax))
}
