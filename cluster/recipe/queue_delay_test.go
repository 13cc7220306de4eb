package recipe_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestDelayedTaskIsNeverEarlyAndBlocksNoOther(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		var writes atomic.Int64
		ctx, began := within(t, time.Hour), time.Now()
		producer, worker := queueOn(t, c.Node("a"), recipe.QueueConfig{}), queueOn(t, countingNode{c.Node("b"), &writes}, recipe.QueueConfig{})
		type mail struct{ Delay time.Duration }
		put := func(delay time.Duration) string { return must(producer.PutAt(ctx, began.Add(delay), mail{delay}))(t) }
		late := put(90*time.Second + time.Microsecond)
		// Earlier releases look only at the children of "tasks".
		if n := children(c.Node("a"), queuePath.Child("tasks")); n != 0 {
			t.Errorf("an earlier release would see %d tasks", n)
		}
		put(0)
		time.AfterFunc(5*time.Second, func() { put(10 * time.Second) }) // while the worker waits for a later one
		for i, want := range []time.Duration{0, 10 * time.Second, 90*time.Second + time.Microsecond} {
			task := must(worker.Take(ctx))(t)
			var got mail
			if err := task.Decode(&got); err != nil || got.Delay != want || time.Since(began) < want || time.Since(began) > want+time.Second {
				t.Errorf("after %v: %+v, %v", time.Since(began), got, err)
			}
			if err := task.Decode(new(int)); !errors.Is(err, cluster.ErrWrongKind) || task.Deliveries() != 1 || (task.Key() == late) != (i == 2) {
				t.Errorf("task %s, delivery %d, as an integer: %v", task.Key(), task.Deliveries(), err)
			}
			if err := task.Ack(ctx); err != nil {
				t.Error(err)
			}
		}
		if writes.Load() != 6 {
			t.Errorf("%d writes for 3 tasks", writes.Load())
		}
		checkState(t, c, "at the end", "{}")
	})
}

func TestDueTasksKeepTheirOrderAcrossARestoreAndARestart(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, began := within(t, time.Hour), time.Now()
		q := queueOn(t, c.Node("a"), recipe.QueueConfig{})
		must(q.Put(ctx, 0))(t)
		for _, n := range []int{3, 1, 2} {
			must(q.PutAt(ctx, began.Add(time.Duration(n)*time.Second), n))(t)
		}
		must(q.Put(ctx, 4))(t)
		never := must(q.PutAt(ctx, time.Unix(1<<60, 0), 5))(t)
		backup := must(c.Node("a").Backup(ctx, io.Discard))(t)
		must(c.Node("a").Remove(ctx, queuePath))(t)
		must(c.Node("a").Restore(ctx, backup, nil))(t)
		c.Restart("a")
		c.Advance(5 * time.Second)
		q = queueOn(t, c.Node("a"), recipe.QueueConfig{})
		for _, n := range []int64{0, 4, 1, 2, 3} { // task 4 was available before the others were due
			if task := must(q.Take(ctx))(t); task.Value().Int() != n || task.Ack(ctx) != nil {
				t.Errorf("task %d is %v", n, task.Value())
			}
		}
		if task, err := q.Take(within(t, time.Minute)); err == nil || children(c.Node("a"), queuePath.Child("delayed")) != 1 {
			t.Errorf("with only %s left: %v in %v", never, task, c.Node("a").Tree().Root().Value())
		}
	})
}

func TestRestoreDoesNotOfferADelayedTaskThatIsClaimed(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var writes atomic.Int64
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, countingNode{node, &writes}, recipe.QueueConfig{})
		must(q.PutAt(ctx, time.Now().Add(time.Second), 1))(t)
		backup := must(node.Backup(ctx, io.Discard))(t)
		first := must(q.Take(ctx))(t)
		must(node.Restore(ctx, backup, nil))(t)
		if must(q.Take(ctx))(t); first.Context().Err() == nil || writes.Load() != 3 {
			t.Errorf("after %d writes, the first worker has %v", writes.Load(), first.Context().Err())
		}
	})
}

func TestCompetingWorkersTakeEachDelayedTaskOnce(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		ctx, due := within(t, time.Minute), time.Now().Add(5*time.Second)
		for i := range 30 {
			must(queueOn(t, c.Node("a"), recipe.QueueConfig{}).PutAt(ctx, due.Add(time.Duration(i%3)*time.Millisecond), i))(t)
		}
		var workers sync.WaitGroup
		for i := range 30 {
			workers.Go(func() {
				task, err := queueOn(t, c.Node(names[i%3]), recipe.QueueConfig{}).Take(ctx)
				if err != nil || task.Deliveries() != 1 || task.Ack(ctx) != nil {
					t.Errorf("worker %d: %v, %v", i, task, err)
				}
			})
		}
		workers.Wait()
		checkState(t, c, "at the end", "{}")
	})
}

func TestTaskThatIsAlreadyADeadLetterBlocksNoOther(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Minute), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{Deliveries: 1})
		key := must(q.Put(ctx, "poison"))(t)
		if err := must(q.Take(ctx))(t).Nack(ctx); err != nil {
			t.Fatal(err)
		}
		must(node.Put(ctx, queuePath.Child("tasks").Child(key), map[string]any{"value": "poison", "deliveries": 1}))(t)
		must(q.PutAt(ctx, time.Now().Add(-time.Hour), "next"))(t)
		if task := must(q.Take(ctx))(t); task.Value().Str() != "next" || len(must(q.DeadLetters(ctx))(t)) != 1 {
			t.Errorf("took %v", task.Value())
		}
	})
}

func TestFailedTaskBacksOffAndCanBeRequeued(t *testing.T) {
	const s = time.Second
	for backoff, waits := range map[time.Duration][]time.Duration{0: {0, 0, 0, 0}, 2 * s: {0, 2 * s, 4 * s, 5 * s}} {
		onBoth(t, 1, func(t *testing.T, c *testCluster) {
			ctx := within(t, time.Hour)
			q := queueOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 4, Backoff: backoff, MaxBackoff: 5 * s})
			key := must(q.Put(ctx, "poison"))(t)
			reasons := []error{nil, errors.New("first"), nil, errors.New("second")}
			for i, want := range waits {
				began := time.Now()
				task := must(q.Take(ctx))(t)
				if took := time.Since(began).Round(s / 10); took != want || task.Key() != key || (task.Reason() == "first") != (i > 1) {
					t.Errorf("delivery %d after %v with the reason %q", task.Deliveries(), took, task.Reason())
				}
				if err := task.Fail(task.Context(), reasons[i]); err != nil {
					t.Fatal(err)
				}
				if err := task.Nack(ctx); !errors.Is(err, recipe.ErrLost) {
					t.Errorf("a second Nack: %v", err)
				}
			}
			if got := fmt.Sprint(must(q.DeadLetters(ctx))(t)); got != "[{"+key+` "poison" 4 second}]` {
				t.Errorf("the dead letters are %s", got)
			}
			if first, second := q.Requeue(ctx, key), q.Requeue(ctx, key); first != nil || !errors.Is(second, cluster.ErrNotFound) {
				t.Errorf("Requeue: %v, and then %v", first, second)
			}
			if task := must(q.Take(ctx))(t); task.Key() != key || task.Deliveries() != 1 || task.Value().Str() != "poison" {
				t.Errorf("after Requeue: %+v", task)
			}
			for _, bad := range []recipe.QueueConfig{{Backoff: -1}, {MaxBackoff: -1}, {Backoff: 2, MaxBackoff: 1}} {
				if _, err := recipe.NewQueue(c.Node("a"), queuePath, bad); !errors.Is(err, cluster.ErrInvalid) {
					t.Errorf("%+v: %v", bad, err)
				}
			}
		})
	}
}

// BenchmarkTake takes and returns the one free task behind many that are delayed or claimed.
func BenchmarkTake(b *testing.B) {
	for _, kind := range []string{"delayed", "claimed"} {
		for _, ahead := range []int{1000, 100_000} {
			b.Run(fmt.Sprint(kind, "/", ahead), func(b *testing.B) {
				ctx := b.Context()
				node, err := cluster.Open(ctx, cluster.Config{Dev: true})
				if err != nil {
					b.Fatal(err)
				}
				defer node.Close()
				var ops []cluster.Op
				for i := range ahead {
					key, task := fmt.Sprintf("%016d-%06d", 0, i), map[string]int{"value": i, "deliveries": 1}
					if kind == "delayed" {
						ops = append(ops, cluster.Insert(queuePath.Child("delayed", fmt.Sprint(int64(1e15)+int64(i)), "tasks", key), task))
					} else {
						ops = append(ops, cluster.Insert(queuePath.Child("tasks", key), task), cluster.Insert(queuePath.Child("taken", key), true))
					}
				}
				for batch := range slices.Chunk(ops, 1000) {
					if _, err := node.Apply(ctx, batch...); err != nil {
						b.Fatal(err)
					}
				}
				q, _ := recipe.NewQueue(node, queuePath, recipe.QueueConfig{Deliveries: 1 << 30})
				if _, err := q.Put(ctx, "free"); err != nil {
					b.Fatal(err)
				}
				b.ReportAllocs()
				for b.Loop() {
					if task, err := q.Take(ctx); err != nil || task.Value().Str() != "free" || task.Nack(ctx) != nil {
						b.Fatal(task, err)
					}
				}
			})
		}
	}
}

// Taking a delayed task, or making a dead letter, writes the whole task again along with more operations.
func TestLargestTaskDoesNotBlockItsQueue(t *testing.T) {
	for _, row := range []struct {
		delayed     bool
		short, dead int
	}{{false, 1, 0}, {false, 256, 1}, {true, 1, 1}} {
		onBoth(t, 1, func(t *testing.T, c *testCluster) {
			dead := tree.Path{strings.Repeat("d", 100)} // the move is larger than the Put
			ctx, queue := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 2, DeadLetters: dead})
			text := strings.Repeat("x", tree.MaxValueBytes)
			var when time.Time
			if row.delayed {
				when = time.Now().Add(time.Second)
			}
			for short, err := row.short, cluster.ErrTooLarge; errors.Is(err, cluster.ErrTooLarge); short = min(2*short, len(text)) {
				_, err = queue.PutAt(ctx, when, []string{text, text, text[short:], text[short:]})
			}
			for range 2 {
				if err := must(queue.Take(ctx))(t).Fail(ctx, errors.New(text)); err != nil {
					t.Fatal(err)
				}
			}
			next := must(queue.Put(ctx, 1))(t)
			if task := must(queue.Take(ctx))(t); task.Key() != next || len(must(queue.DeadLetters(ctx))(t)) != row.dead {
				t.Errorf("%+v: took %s, want %s, or the dead letters differ", row, task.Key(), next)
			}
		})
	}
}
