package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var mailQueue, reportLock = tree.Path{"mail"}, tree.Path{"report"}

// rotating returns a client whose requests go to a member and a mirror in turn. If lossy is set, the first response to each
// write other than a take is lost.
func rotating(t *testing.T, c *clustertest.Cluster, lossy bool) *Client {
	succeeds(c.Node("a").Set(t.Context(), tree.Path{"data"}, 1))
	handlers := []http.Handler{web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}), web.Handler(c.Node(c.AddMirror()), web.Config{Authorize: policy.Everyone})}
	var n atomic.Int64
	return succeeds(New(Config{Addresses: []string{"n"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		response, err := fakehttp.Handler(handlers[n.Add(1)%2].ServeHTTP).RoundTrip(r)
		if err == nil && lossy && r.Header.Get(api.KeyHeader) != "" && !r.URL.Query().Has(api.RetryParameter) && r.URL.Path != "/v1/queue/take" {
			response.Body.Close()
			return nil, io.EOF
		}
		return response, err
	})}))
}

func succeeds[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestQueueCallsSurviveLostResponses(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, nodes := t.Context(), rotating(t, c, true)
		q := nodes.Queue(mailQueue, QueueConfig{Deliveries: 2, Backoff: time.Minute, DeadLetters: tree.Path{"dead"}})
		expect := func(err error, want string) {
			t.Helper()
			if got, _ := nodes.Recipe(ctx, mailQueue, 1, Linearizable()); err != nil || got.State != want {
				t.Fatalf("the queue is %q after error %v, want %q", got.State, err, want)
			}
		}
		affects := func(result api.Intervention, err error) error {
			if err == nil && result.Affected != 1 {
				return fmt.Errorf("%d affected", result.Affected)
			}
			return err
		}
		key, duplicate := succeeds(q.Put(ctx, "x", PutOptions{Unique: "u"})), succeeds(q.Put(ctx, "y", PutOptions{Unique: "u"}))
		task := succeeds(q.Take(ctx))
		if task.Key != key || duplicate != "" || string(task.Value) != `"x"` {
			t.Fatalf("took %+v after the keys %q and %q", task, key, duplicate)
		}
		for range 2 {
			time.Sleep(10 * time.Second)
			expect(q.Extend(ctx, task), "1 running")
		}
		expect(q.Fail(ctx, task, "first"), "1 delayed")
		if err := q.Ack(ctx, task, nil); !errors.Is(err, ErrNotFound) {
			t.Errorf("acknowledging a failed delivery: %v", err)
		}
		expect(affects(nodes.RetryTask(ctx, mailQueue, key)), "1 waiting")
		expect(q.Postpone(ctx, succeeds(q.Take(ctx)), 7*time.Second), "1 delayed")
		expect(q.Fail(ctx, succeeds(q.Take(ctx)), "second"), "1 dead")
		if dead := succeeds(nodes.Tasks(ctx, mailQueue, api.TaskDead, "", 9, Linearizable())).Tasks; dead[0].Reason != "second" || dead[0].Deliveries != 2 {
			t.Errorf("the dead letters are %+v", dead)
		}
		expect(affects(nodes.RetryDeadLetters(ctx, mailQueue)), "1 waiting")
		succeeds(q.Put(ctx, 2, PutOptions{}))
		key = succeeds(q.Put(ctx, 3, PutOptions{Delay: time.Hour}))
		expect(q.Ack(ctx, succeeds(q.Take(ctx)), []Op{Insert(tree.Path{"sent"}, 1)}), "1 waiting, 1 delayed")
		expect(q.GiveUp(ctx, succeeds(q.Take(ctx)), "no"), "1 delayed, 1 dead")
		succeeds(nodes.PauseQueue(ctx, mailQueue))
		expect(affects(nodes.CancelTask(ctx, mailQueue, key)), "paused, 1 dead")
		expect(affects(nodes.PurgeQueue(ctx, mailQueue, api.TaskDead)), "paused")
		succeeds(nodes.ResumeQueue(ctx, mailQueue))
		if _, err := nodes.CancelTask(ctx, mailQueue, key); !errors.Is(err, ErrNotFound) || c.Converged().Len() != 2 {
			t.Errorf("a second cancellation: %v, and %d items are left", err, c.Converged().Len())
		}
	})
}

func TestHTTPAndGoWorkersShareAQueue(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		remote, local := rotating(t, c, false).Queue(mailQueue, QueueConfig{}), succeeds(recipe.NewQueue(c.Node("a"), mailQueue, recipe.QueueConfig{}))
		tasks, done := tier.Pick(60, 2000), tree.Path{"done"}
		var left atomic.Int64
		left.Store(int64(tasks))
		var workers sync.WaitGroup
		for n := range tier.Pick(12, 120) {
			workers.Go(func() {
				for ctx := t.Context(); left.Add(-1) >= 0; {
					if n%6 == 0 {
						succeeds(remote.Put(ctx, n, PutOptions{}))
						task := succeeds(local.Take(ctx))
						succeeds(0, task.Ack(ctx, cluster.Insert(done.Child(task.Key()), task.Deliveries())))
					} else {
						succeeds(local.Put(ctx, n))
						task := succeeds(remote.Take(ctx))
						succeeds(0, remote.Ack(ctx, task, []Op{Insert(done.Child(task.Key), task.Deliveries)}))
					}
				}
			})
		}
		workers.Wait()
		item, _ := c.Converged().Get(done)
		if once := strings.Count(item.Value().String(), ":1"); once != tasks {
			t.Errorf("%d of %d tasks were delivered once", once, tasks)
		}
	})
}

func TestDisconnectedTakeUsesNoDelivery(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		q := rotating(t, c, false).Queue(mailQueue, QueueConfig{})
		c.SlowDisk("a", 100*time.Millisecond)
		for _, delay := range []time.Duration{0, time.Second} { // during the claim, and before it
			succeeds(q.Put(t.Context(), 1, PutOptions{Delay: delay}))
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			_, err := q.Take(ctx)
			cancel()
			time.Sleep(2 * time.Second)
			if task := succeeds(q.Take(t.Context())); err == nil || task.Deliveries != 1 {
				t.Errorf("took %+v after %v", task, err)
			}
		}
	})
}

func TestRepeatedBreakEndsOnlyTheFirstHold(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, nodes := t.Context(), rotating(t, c, true)
		held, stop := nodes.Hold(ctx, succeeds(nodes.Acquire(ctx, reportLock, 15*time.Second, "first")))
		defer stop()
		next := make(chan Lock)
		go func() { next <- succeeds(nodes.Acquire(ctx, reportLock, 15*time.Second, "second")) }()
		if time.Sleep(21 * time.Second); held.Err() != nil {
			t.Fatal(context.Cause(held))
		}
		result := succeeds(nodes.BreakLock(ctx, reportLock, 0))
		second, stop := nodes.Hold(ctx, <-next)
		defer stop()
		if time.Sleep(time.Second); result.Affected != 1 || !errors.Is(context.Cause(held), ErrLockLost) || second.Err() != nil {
			t.Errorf("%+v ended the holds with %v and %v", result, context.Cause(held), context.Cause(second))
		}
		c.Kill("a")
		if time.Sleep(12 * time.Second); !errors.Is(context.Cause(second), ErrLockLost) {
			t.Error("the hold outlasts its lease")
		}
	})
}
