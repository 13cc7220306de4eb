package recipe_test

import (
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
)

// finishAll acknowledges the available tasks, and returns their values in order.
func finishAll(t *testing.T, q *recipe.Queue) (values []int64) {
	t.Helper()
	for must(q.Stats(t.Context()))(t).Waiting > 0 {
		task := must(q.Take(within(t, time.Minute)))(t)
		values = append(values, task.Value().Int())
		noError(t, task.Ack(t.Context()))
	}
	return values
}

func TestLaterPutsDoNotOvertakeADueTask(t *testing.T) {
	past := time.Unix(1, 0)
	for _, fromSnapshot := range []bool{false, true} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			ctx, q := t.Context(), queueOn(t, c.Node("a"), recipe.QueueConfig{})
			for _, first := range []recipe.PutOptions{{}, {Delay: time.Second}, {Sequence: "s"}, {Sequence: "s", Delay: time.Second}} {
				must(q.PutWith(ctx, 0, first))(t)
				c.Advance(2 * time.Second)
				for i, later := range []recipe.PutOptions{{At: past}, {}, {Delay: -time.Hour}, {Sequence: "t", At: past}, {At: past}, {Sequence: "u"}} {
					must(q.PutWith(ctx, i+1, later))(t)
					c.Advance(20 * time.Millisecond)
				}
				worker := q
				if fromSnapshot {
					worker = queueOn(t, c.Node(c.AddMirror()), recipe.QueueConfig{})
				}
				if got := finishAll(t, worker); !slices.Equal(got, []int64{0, 1, 2, 3, 4, 5, 6}) {
					t.Errorf("first %+v, from a snapshot %v: the order is %v", first, fromSnapshot, got)
				}
			}
		})
	}
}

func TestDueTimeDividesThePutsOfOneSecond(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, q := t.Context(), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		must(q.Put(ctx, -1))(t)
		finishAll(t, q) // the workers keep up
		must(q.PutWith(ctx, 1, recipe.PutOptions{Delay: 200 * time.Millisecond}))(t)
		for _, value := range []int{0, 2} {
			must(q.Put(ctx, value))(t)
			c.Advance(400 * time.Millisecond)
		}
		if got := finishAll(t, queueOn(t, c.Node(c.AddMirror()), recipe.QueueConfig{})); !slices.Equal(got, []int64{0, 1, 2}) {
			t.Errorf("the order is %v", got)
		}
	})
}

func TestRetriedHeadHoldsUpNoOtherSequence(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, q := t.Context(), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		key := must(q.PutWith(ctx, 0, recipe.PutOptions{Sequence: "s", Delay: time.Hour}))(t)
		must(q.PutWith(ctx, 1, recipe.PutOptions{Sequence: "t"}))(t)
		must(q.Put(ctx, 2))(t)
		noError(t, recipe.NewOperator(c.Node("a"), nil).RetryTask(ctx, queuePath, key))
		if got := finishAll(t, q); !slices.Equal(got, []int64{0, 1, 2}) {
			t.Errorf("the order is %v", got)
		}
	})
}

func TestAgeIncludesTasksBehindOthersOfTheirSequence(t *testing.T) {
	for _, tasks := range []int{2, 40} { // the node keeps the index of the larger queue
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			ctx, q := t.Context(), queueOn(t, c.Node("a"), recipe.QueueConfig{})
			expect := func(q *recipe.Queue, want time.Duration) {
				t.Helper()
				if stats := must(q.Stats(ctx))(t); (stats.OldestAge - want).Abs() > time.Second {
					t.Errorf("%d tasks: %+v, want an age of %v", tasks, stats, want)
				}
			}
			must(q.PutWith(ctx, 0, recipe.PutOptions{Sequence: "s"}))(t)
			c.Advance(5 * time.Second)
			put := time.Now()
			putJobs(t, c.Node("a"), 1, tasks, func(int) recipe.PutOptions { return recipe.PutOptions{Sequence: "s"} })
			must(q.PutWith(ctx, 0, recipe.PutOptions{Sequence: "s", Delay: time.Hour}))(t)
			c.Advance(5 * time.Second)
			expect(q, 10*time.Second)
			head := must(q.Take(ctx))(t)
			expect(q, time.Since(put))
			noError(t, head.Postpone(ctx, time.Minute))
			expect(q, time.Since(put))
			if tasks > 2 {
				mirror := queueOn(t, c.Node(c.AddMirror()), recipe.QueueConfig{})
				expect(mirror, time.Since(put))
			}
			noError(t, q.Cancel(ctx, head.Key()))
			finishAll(t, q)
			expect(q, 0)
		})
	}
}
