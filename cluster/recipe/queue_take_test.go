package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// interruptedNode cancels a context during its first write, before or after the cluster has responded.
type interruptedNode struct {
	recipe.Node
	cancel   context.CancelFunc
	answered bool
	once     *sync.Once
}

func (n interruptedNode) Apply(ctx context.Context, ops ...cluster.Op) (result cluster.Result, err error) {
	if !n.answered {
		n.once.Do(func() { time.AfterFunc(10*time.Millisecond, n.cancel) })
	}
	result, err = n.Node.Apply(ctx, ops...)
	n.once.Do(n.cancel)
	return result, err
}

func TestCancelledTakeUsesNoDelivery(t *testing.T) {
	for _, answered := range []bool{false, true} {
		for _, delay := range []time.Duration{0, time.Nanosecond} {
			onBoth(t, 3, func(t *testing.T, c *testCluster) {
				ctx, cfg := within(t, time.Hour), recipe.QueueConfig{Deliveries: 1}
				leader := c.Leader()
				worker := map[bool]string{true: "b", false: "a"}[leader == "a"]
				q := queueOn(t, c.Node(leader), cfg)
				must(q.PutWith(ctx, "x", recipe.PutOptions{Delay: delay}))(t)
				c.Advance(time.Second)
				slowDisks(c, 20*time.Millisecond)
				taking, cancel := context.WithCancel(ctx)
				node := interruptedNode{c.Node(worker), cancel, answered, new(sync.Once)}
				if _, err := queueOn(t, node, cfg).Take(taking); !errors.Is(err, context.Canceled) {
					t.Fatalf("the cancelled Take: %v", err)
				}
				noError(t, c.Node(worker).Close())
				if task := must(q.Take(within(t, time.Second)))(t); task.Deliveries() != 1 {
					t.Errorf("delivery %d", task.Deliveries())
				}
			})
		}
	}
}

func TestCancelledTakesLeaveTheirBatchToTheOthers(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 1})
		slowDisks(c, 5*time.Millisecond)
		var puts []cluster.Op
		for i := range 40 {
			puts = append(puts, must(q.PutOps(i, recipe.PutOptions{}))(t)...)
		}
		must(c.Node("a").Apply(ctx, puts...))(t)
		var workers sync.WaitGroup
		for i := range 40 {
			workers.Go(func() {
				task, err := q.Take(within(t, time.Duration(i+1)*700*time.Microsecond))
				if err != nil {
					task, err = q.Take(within(t, time.Minute))
				}
				if err != nil || task.Ack(ctx) != nil {
					t.Errorf("worker %d: %v", i, err)
				}
			})
		}
		workers.Wait()
		checkState(t, c, "at the end", "{}")
	})
}

func TestIdleWorkersSendFewWritesForOneTask(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		ctx, stop := context.WithCancel(within(t, time.Hour))
		var writes, done atomic.Int64
		var workers sync.WaitGroup
		for i := range 90 {
			workers.Go(func() {
				q := queueOn(t, countingNode{c.Node(names[i%3]), &writes}, recipe.QueueConfig{})
				if task, err := q.Take(ctx); err == nil && task.Ack(ctx) == nil {
					done.Add(1)
				}
			})
		}
		c.Advance(time.Second)
		must(queueOn(t, countingNode{c.Node("a"), &writes}, recipe.QueueConfig{}).Put(ctx, 1))(t)
		c.Advance(time.Second)
		stop()
		if workers.Wait(); done.Load() != 1 || writes.Load() > 5 {
			t.Errorf("%d writes for %d tasks, want a put, a claim of each node and an acknowledgement", writes.Load(), done.Load())
		}
	})
}

func TestNodeClaimsForItsWorkersTogetherAndInOrder(t *testing.T) {
	// The second setting allows a claim of one task, but not of two.
	for _, operations := range []int{0, 7} {
		onBoth(t, 1, func(t *testing.T, c *testCluster) {
			var writes atomic.Int64
			ctx, node := within(t, time.Hour), c.Node("a")
			q := queueOn(t, node, recipe.QueueConfig{})
			noError(t, q.Pause(ctx))
			if operations > 0 {
				noError(t, node.SetSettings(ctx, cluster.Settings{Operations: operations}))
			}
			var workers sync.WaitGroup
			for i := range int64(20) {
				must(q.Put(ctx, i))(t)
				workers.Go(func() {
					task, err := queueOn(t, countingNode{node, &writes}, recipe.QueueConfig{}).Take(ctx)
					if err != nil || operations == 0 && task.Value().Int() != i {
						t.Errorf("worker %d: %+v, %v", i, task, err)
					}
				})
				c.Advance(time.Millisecond)
			}
			noError(t, q.Resume(ctx))
			if workers.Wait(); operations == 0 && writes.Load() != 1 {
				t.Errorf("%d claims", writes.Load())
			}
		})
	}
}

func TestMalformedTaskBlocksNoOther(t *testing.T) {
	type object = map[string]any
	for name, test := range map[string]struct {
		at    string
		value any
		// dead is the value of the dead letter. Without one, the task must be delivered with the value "x".
		dead string
	}{
		"no deliveries":         {"tasks.0", object{"value": "x"}, ""},
		"null deliveries":       {"tasks.a", object{"value": "x", "deliveries": nil}, ""},
		"other fields":          {"tasks.a", object{"value": "x", "unique": strings.Repeat("x", 2000), "reason": 1, "due": "x"}, ""},
		"text deliveries":       {"tasks.a", object{"value": "x", "deliveries": "0"}, `"x"`},
		"float deliveries":      {"tasks.a", object{"value": "x", "deliveries": 0.5}, `"x"`},
		"negative deliveries":   {"tasks.a", object{"value": "x", "deliveries": -1000}, `"x"`},
		"leaf":                  {"tasks.0", "x", `"x"`},
		"array":                 {"tasks.0", []int{1}, `[1]`},
		"empty":                 {"tasks.0", object{}, `{}`},
		"no value":              {"tasks.0", object{"to": "anna"}, `{"to":"anna"}`},
		"delayed, no count":     {"delayed.1.tasks.a", object{"value": "x"}, ""},
		"delayed leaf":          {"delayed.1.tasks.a", "x", `"x"`},
		"bucket is no time":     {"delayed.soon.tasks.a", object{"value": "x"}, ""},
		"bucket is too large":   {"delayed.99999999999999999999.tasks.a", object{"value": "x"}, ""},
		"bucket is a leaf":      {"delayed.1", "x", `"x"`},
		"bucket's tasks a leaf": {"delayed.1.tasks", "x", `{"tasks":"x"}`},
	} {
		t.Run(name, func(t *testing.T) {
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				var writes atomic.Int64
				ctx, node := within(t, time.Hour), c.Node("a")
				q := must(recipe.NewQueue(countingNode{node, &writes}, tree.Path{"q"}, recipe.QueueConfig{}))(t)
				later := must(q.PutAt(ctx, time.Now().Add(time.Hour), "later"))(t)
				must(node.Put(ctx, append(tree.Path{"q"}, strings.Split(test.at, ".")...), test.value))(t)
				must(q.Put(ctx, "good"))(t)
				got := map[string]int{}
				for task, err := q.Take(within(t, time.Second)); err == nil; task, err = q.Take(within(t, time.Second)) {
					got[task.Value().Str()] += task.Deliveries()
					noError(t, task.Ack(ctx))
				}
				want := map[string]int{"good": 1}
				if letters := must(q.DeadLetters(ctx))(t); test.dead == "" {
					want["x"] = 1
				} else if len(letters) != 1 || letters[0].Value.String() != test.dead || !strings.Contains(letters[0].Reason, "malformed") {
					t.Errorf("the dead letters are %+v", letters)
				}
				if fmt.Sprint(got) != fmt.Sprint(want) || writes.Load() > 8 {
					t.Errorf("%d writes have delivered %v", writes.Load(), got)
				}
				noError(t, q.Cancel(ctx, later))
				must(q.PurgeDeadLetters(ctx))(t)
				checkState(t, c, "at the end", "{}")
			})
		})
	}
}

func TestTaskThatCannotBeMovedCausesNoWriteLoop(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var writes atomic.Int64
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, countingNode{node, &writes}, recipe.QueueConfig{DeadLetters: tree.Path{"leaf", "dead"}})
		must(node.Apply(ctx, cluster.Put(tree.Path{"leaf"}, 1), cluster.Create(queuePath.Child("tasks"), "x")))(t)
		must(q.Put(ctx, "good"))(t)
		noError(t, must(q.Take(ctx))(t).Ack(ctx))
		if _, err := q.Take(ctx); !errors.Is(err, cluster.ErrWrongKind) || writes.Load() > 6 {
			t.Errorf("after %d writes: %v", writes.Load(), err)
		}
	})
}

func TestKeyThatIsUsedTwiceLosesNoTask(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{Deliveries: 1})
		for _, parent := range []tree.Path{{"tasks"}, {"delayed", "1", "tasks"}, {"delayed", "2", "tasks"}} {
			must(node.Put(ctx, append(append(queuePath[:2:2], parent...), "job"), map[string]any{"value": parent.String()}))(t)
		}
		for range 3 {
			noError(t, must(q.Take(ctx))(t).Nack(ctx))
		}
		if _, err := q.Take(within(t, time.Second)); len(must(q.DeadLetters(ctx))(t)) != 3 {
			t.Errorf("%v in %v", err, node.Tree().Root().Value())
		}
	})
}

// slowDisks makes each commit take virtual time.
func slowDisks(c *testCluster, flush time.Duration) {
	for _, id := range c.IDs() {
		c.SlowDisk(id, flush)
	}
}

// Nodes that all claimed the first tasks would send a rejected claim for most that succeed.
func TestCompetingNodesRarelyCollide(t *testing.T) {
	for _, workers := range tier.Pick([]int{30}, []int{3, 30, 300}) {
		onMembers(t, 3, func(t *testing.T, c *testCluster) {
			ctx, stop := context.WithCancel(within(t, time.Hour))
			defer stop()
			tasks, q := max(workers*tier.Pick(15, 30), 300), queueOn(t, c.Node("a"), recipe.QueueConfig{})
			var puts []cluster.Op
			for i := range tasks + 16*workers { // the last tasks are too few to divide
				if puts = append(puts, must(q.PutOps(i, recipe.PutOptions{}))(t)...); i%30 == 0 {
					must(c.Node("a").Apply(ctx, puts...))(t)
					puts = nil
				}
			}
			slowDisks(c, time.Millisecond)
			var done, rejected, writes atomic.Int64
			var group sync.WaitGroup
			began := time.Now()
			for i := range workers {
				q := queueOn(t, rejectionCounter{countingNode{c.Node(names[i%3]), &writes}, &rejected}, recipe.QueueConfig{})
				group.Go(func() {
					for task, err := q.Take(ctx); err == nil && task.Ack(ctx) == nil; task, err = q.Take(ctx) {
						if done.Add(1) == int64(tasks) {
							stop()
						}
					}
				})
			}
			group.Wait()
			claims := writes.Load() - done.Load()
			t.Logf("%d workers: %d tasks, %d claims, %d rejected, %v per task and worker", workers, done.Load(), claims, rejected.Load(),
				time.Since(began)*time.Duration(workers)/time.Duration(done.Load()))
			if done.Load() < int64(tasks) || rejected.Load() > claims/4 {
				t.Error("too few tasks, or too many rejected claims")
			}
		})
	}
}

type rejectionCounter struct {
	recipe.Node
	rejected *atomic.Int64
}

func (n rejectionCounter) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.Node.Apply(ctx, ops...)
	if err != nil {
		n.rejected.Add(1)
	}
	return result, err
}
