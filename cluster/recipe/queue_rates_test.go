package recipe_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// countedTasks returns the numbers of tasks that the rates of a queue stand for.
func countedTasks(node *cluster.Node, path tree.Path) string {
	r, ok := node.QueueRates(path)
	if !ok {
		return "unknown"
	}
	s := r.Window.Seconds()
	return fmt.Sprintf("%v put, %v done, %v dead", math.Round(r.Put*s), math.Round(r.Done*s), math.Round(r.Dead*s))
}

func TestEachNodeCountsEachTaskOnce(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror, late := c.AddMirror(), c.Followers()[0]
		ctx, node := within(t, time.Hour), c.Node(c.Leader())
		c.Kill(late) // it applies the whole life of the queue in one batch
		q := queueOn(t, node, recipe.QueueConfig{Backoff: time.Second})
		must(q.PutWith(ctx, 1, recipe.PutOptions{Unique: "u"}))(t)
		must(q.PutWith(ctx, "duplicate", recipe.PutOptions{Unique: "u"}))(t)
		noError(t, must(q.Take(ctx))(t).Nack(ctx))
		noError(t, must(q.Take(ctx))(t).Ack(ctx))
		noError(t, q.Cancel(ctx, must(q.PutWith(ctx, 2, recipe.PutOptions{Delay: time.Hour}))(t)))
		key := must(q.PutWith(ctx, 3, recipe.PutOptions{Delay: time.Second}))(t)
		noError(t, must(q.Take(ctx))(t).GiveUp(ctx, nil))
		noError(t, q.Requeue(ctx, key))
		noError(t, must(q.Take(ctx))(t).Ack(ctx, cluster.Create(tree.Path{"plain", "tasks"}, map[string]int{"value": 1})))
		c.Restart(late)
		c.Converged()
		c.Advance(2 * time.Second)
		for _, id := range append(c.IDs(), mirror) {
			if got := countedTasks(c.Node(id), queuePath); got != "3 put, 3 done, 1 dead" {
				t.Errorf("%s counts %s", id, got)
			}
			if got := slices.Collect(nodehook.Open(c.Node(id).Internals()).RecentDeclarations(cluster.DeclarationFilter{})); len(got) != 1 || !got[0].Path.Equal(queuePath) {
				t.Errorf("%s lists %v", id, got)
			}
		}
		if _, exists := node.Tree().Get(queuePath); exists {
			t.Error("the empty queue has items")
		}
		c.Kill(late)
		c.Advance(time.Minute)
		c.Restart(late) // its replay is no burst
		must(q.Put(ctx, 4))(t)
		c.Converged()
		for _, id := range c.IDs() {
			if got := countedTasks(c.Node(id), queuePath); got != "1 put, 0 done, 0 dead" {
				t.Errorf("a minute later, %s counts %s", id, got)
			}
		}
		fresh := c.Node(c.AddMirror())
		if r, _ := fresh.QueueRates(queuePath); r.Put == 0 && r.Window >= 55*time.Second {
			t.Errorf("a new mirror reports on a time that it has not seen: %+v", r)
		}
	})
}

func TestEmptyQueuesAreListedInOrder(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		for i := range 6 {
			q := must(recipe.NewQueue(node, tree.Path{fmt.Sprint(8 + i)}, recipe.QueueConfig{}))(t)
			if key := must(q.Put(ctx, i))(t); i != 1 && i != 3 {
				noError(t, q.Cancel(ctx, key))
			}
		}
		must(node.Put(ctx, tree.Path{"13"}, "reused"))(t)
		var got []string
		var filter cluster.DeclarationFilter
		for range 7 {
			for filter.After = range nodehook.Open(node.Internals()).RecentDeclarations(filter) {
				got = append(got, filter.After.Path.String())
				break
			}
		}
		if strings.Join(got, " ") != "8 9 10 11 12" {
			t.Errorf("the pages have %v", got)
		}
	})
}

func TestRatesBeyondTheMemoryOfANodeAreUnknown(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		put := func(i int) tree.Path {
			path := append(slices.Repeat(tree.Path{strings.Repeat("k", tree.MaxKeyBytes)}, 20), fmt.Sprint(i))
			must(must(recipe.NewQueue(node, path, recipe.QueueConfig{}))(t).Put(ctx, i))(t)
			return path
		}
		const n = 1 << 20 / (40 * tree.MaxKeyBytes)
		for i := range n {
			put(i)
		}
		c.Advance(time.Second)
		if first, last := countedTasks(node, put(0)), countedTasks(node, put(n)); first != "2 put, 0 done, 0 dead" || last != "unknown" {
			t.Errorf("the first queue has %s, and the last %s", first, last)
		}
		c.Advance(61 * time.Second)
		if got := countedTasks(node, put(n)); got != "1 put, 0 done, 0 dead" {
			t.Errorf("after the others went idle: %s", got)
		}
	})
}

// BenchmarkQueueRoundTrip puts, takes and acknowledges tasks. In its CPU profile, Meter.Observe is the cost of the rates.
func BenchmarkQueueRoundTrip(b *testing.B) {
	node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	q, _ := recipe.NewQueue(node, queuePath, recipe.QueueConfig{})
	b.SetParallelism(32)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			var task *recipe.Task
			_, err := q.Put(b.Context(), 1)
			if err == nil {
				task, err = q.Take(b.Context())
			}
			if err == nil {
				err = task.Ack(b.Context())
			}
			if err != nil {
				b.Error(err)
				return
			}
		}
	})
}
