package recipe_test

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestUniqueKeyIsHeldWhileItsTaskIsPending(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		ctx, node := within(t, time.Hour), c.Node("a")
		q := queueOn(t, node, recipe.QueueConfig{Backoff: time.Second})
		put := func(when string, wantNew bool) {
			t.Helper()
			key := must(q.PutWith(ctx, when, recipe.PutOptions{Unique: "anna", Delay: time.Second}, cluster.Put(tree.Path{"last"}, when)))(t)
			if last, _ := node.Tree().Get(tree.Path{"last"}); key != "" != wantNew || last.Value().Str() != when {
				t.Fatalf("%s: the key is %q, and the last write %v", when, key, last.Value())
			}
		}
		put("first", true)
		put("delayed", false)
		task := must(q.Take(ctx))(t)
		put("claimed", false)
		noError(t, task.Nack(ctx))
		put("failed", false)
		noError(t, must(q.Take(ctx))(t).Ack(ctx))
		put("acknowledged", true)
		noError(t, must(q.Take(ctx))(t).GiveUp(ctx, errors.New("no")))
		put("dead", true)
		// A release without unique keys acknowledges like this.
		key := must(q.Take(ctx))(t).Key()
		must(node.Apply(ctx, cluster.Remove(queuePath.Child("tasks").Child(key)), cluster.Remove(queuePath.Child("taken").Child(key))))(t)
		put("acknowledged by an earlier release", true)
		again := must(q.PutOps("again", recipe.PutOptions{Unique: "anna"}))(t)
		noError(t, must(q.Take(ctx))(t).Ack(ctx, again...))
		put("put again by its own acknowledgement", false)
		if task := must(q.Take(ctx))(t); task.Value().Str() != "again" {
			t.Errorf("took %v", task.Value())
		}
	})
}

func TestDuplicatesDoNotFailTheirWrites(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		ctx := within(t, time.Hour)
		var writers sync.WaitGroup
		for i := range 18 {
			node := c.Node([]string{"a", "b", "c"}[i%3])
			put := must(queueOn(t, node, recipe.QueueConfig{}).PutOps(i, recipe.PutOptions{Unique: "anna"}))(t)
			ops := slices.Concat(put, []cluster.Op{cluster.Add(tree.Path{"writes"}, 1)}, put)
			writers.Go(func() {
				var err error
				switch i / 6 {
				case 0:
					_, err = node.Apply(ctx, ops...)
				case 1:
					_, err = node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(ops...) })
				default:
					_, err = node.Decide(ctx, cluster.Transaction{If: []cluster.Condition{cluster.Exists(tree.Path{"none"})}, Else: ops})
				}
				if err != nil {
					t.Error(i, err)
				}
			})
		}
		writers.Wait()
		writes, _ := must(c.Node("a").Read(ctx))(t).Get(tree.Path{"writes"})
		if tasks := children(c.Node("a"), queuePath.Child("tasks")); tasks != 1 || writes.Value().Int() != 18 {
			t.Errorf("%v writes have put %d tasks", writes.Value(), tasks)
		}
	})
}

func TestReleaseAndPostponeUseNoDelivery(t *testing.T) {
	onBothFast(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 1})
		must(q.Put(ctx, "x"))(t)
		noError(t, must(q.Take(ctx))(t).Release(ctx))
		began := time.Now()
		noError(t, must(q.Take(ctx))(t).Postpone(ctx, time.Second))
		if task := must(q.Take(ctx))(t); task.Deliveries() != 1 || time.Since(began) < time.Second {
			t.Errorf("delivery %d after %v", task.Deliveries(), time.Since(began))
		}
	})
}

func TestGiveUpMakesADeadLetterAtOnce(t *testing.T) {
	onBothFast(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{})
		must(q.Put(ctx, "x"))(t)
		noError(t, must(q.Take(ctx))(t).GiveUp(ctx, errors.New("no such user")))
		if letters := must(q.DeadLetters(ctx))(t); len(letters) != 1 || letters[0].Reason != "no such user" || letters[0].Deliveries != 1 {
			t.Errorf("the dead letters are %+v", letters)
		}
	})
}

func TestJitterSpreadsRetries(t *testing.T) {
	onBothFast(t, 1, func(t *testing.T, c *testCluster) {
		ctx, q := within(t, time.Hour), queueOn(t, c.Node("a"), recipe.QueueConfig{Backoff: time.Hour, Jitter: 0.5})
		for i := range 30 {
			must(q.Put(ctx, i))(t)
			noError(t, must(q.Take(ctx))(t).Nack(ctx))
		}
		delayed, _ := c.Node("a").Tree().Get(queuePath.Child("delayed"))
		var waits []time.Duration
		for key := range delayed.Children() {
			waits = append(waits, time.Until(time.UnixMilli(must(strconv.ParseInt(key, 10, 64))(t))))
		}
		if low, high := slices.Min(waits), slices.Max(waits); low < 29*time.Minute || high > time.Hour+time.Second || high-low < 5*time.Minute {
			t.Errorf("the waits are %v", waits)
		}
	})
}

func TestBadPutOptionsAreRefused(t *testing.T) {
	onBothFast(t, 1, func(t *testing.T, c *testCluster) {
		q := queueOn(t, c.Node("a"), recipe.QueueConfig{})
		if _, err := q.PutOps(1, recipe.PutOptions{Unique: strings.Repeat("x", tree.MaxKeyBytes+1)}); err == nil || !strings.Contains(err.Error(), "unique key") {
			t.Errorf("a long unique key: %v", err)
		}
		if _, err := q.PutOps(func() {}, recipe.PutOptions{}); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("a function: %v", err)
		}
		for _, jitter := range []float64{-0.1, 1.1, math.NaN()} {
			if _, err := recipe.NewQueue(c.Node("a"), queuePath, recipe.QueueConfig{Jitter: jitter}); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("a jitter of %v: %v", jitter, err)
			}
		}
	})
}
