package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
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

type (
	intJob  = recipe.Job[int]
	jobFunc = func(ctx context.Context, job *intJob) error
)

var jobsDone = tree.Path{"done"}

func jobsOn(t *testing.T, node recipe.Node, cfg recipe.QueueConfig) *recipe.Jobs[int] {
	t.Helper()
	return must(recipe.NewJobs[int](node, queuePath, cfg))(t)
}

// jobWorker is a running call of Work.
type jobWorker struct {
	cancel   context.CancelFunc
	returned chan struct{}
	err      error

	mu       sync.Mutex
	failures []string
}

// startWork calls Work until stop is called or the test ends.
func startWork(t *testing.T, jobs *recipe.Jobs[int], n int, options recipe.WorkOptions, run jobFunc) *jobWorker {
	ctx, cancel := context.WithCancel(t.Context())
	w := &jobWorker{cancel: cancel, returned: make(chan struct{})}
	options.Failed = func(_ string, err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.failures = append(w.failures, err.Error())
	}
	go func() {
		defer close(w.returned)
		w.err = jobs.WorkWith(ctx, n, options, run)
	}()
	t.Cleanup(func() { w.stop() })
	return w
}

// stop cancels Work, and returns how long it took to return.
func (w *jobWorker) stop() time.Duration {
	began := time.Now()
	w.cancel()
	<-w.returned
	return time.Since(began)
}

func (w *jobWorker) failed() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.failures)
}

// lasting returns a function that takes d unless it is canceled, and counts its job as done.
func lasting(d time.Duration) jobFunc {
	return func(ctx context.Context, job *intJob) error {
		job.OnAck(cluster.Add(jobsDone, 1))
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkDrained is like checkState, but ignores a queue that has nothing but workers.
func checkDrained(t *testing.T, c *testCluster, want string) {
	t.Helper()
	c.Advance(time.Second)
	state := c.Converged().Edit()
	queues, _ := state.Get(queuePath[:1])
	if workers, _ := state.Get(queuePath.Child("queue-workers")); workers.Len() > 0 && queues.Count() == workers.Len()+2 {
		noError(t, state.Remove(queuePath[:1]))
	}
	if root, _ := state.Get(nil); root.Value().String() != want {
		t.Errorf("the state is %v, want %s", root.Value(), want)
	}
}

// checkLetter requires that the queue has one dead letter.
func checkLetter(t *testing.T, jobs *recipe.Jobs[int], deliveries int, reason string) {
	t.Helper()
	letters := must(jobs.DeadLetters(t.Context()))(t)
	if len(letters) != 1 || letters[0].Deliveries != deliveries || !strings.Contains(letters[0].Reason, reason) {
		t.Errorf("the dead letters are %+v, want one after %d deliveries with the reason %q", letters, deliveries, reason)
	}
}

func TestJobMayRunLongerThanItsTTL(t *testing.T) {
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		cfg := recipe.QueueConfig{Deliveries: 1}
		for i, d := range []time.Duration{0, 13 * time.Second, 21 * time.Second} {
			must(jobsOn(t, c.Node("a"), cfg).Put(t.Context(), int(d.Seconds())))(t)
			startWork(t, jobsOn(t, c.Node(names[i]), cfg), 2, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
				return lasting(time.Duration(job.Value)*time.Second)(ctx, job)
			})
		}
		c.Advance(22 * time.Second)
		checkDrained(t, c, `{"done":3}`)
	})
}

func TestWorkRunsAtMostNJobsWithTheValuesOfItsContext(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		type key struct{}
		ctx, jobs := context.WithValue(within(t, 4500*time.Millisecond), key{}, "value"), jobsOn(t, c.Node("a"), recipe.QueueConfig{})
		var keys []string
		for i := range 12 {
			keys = append(keys, must(jobs.Put(ctx, i))(t))
		}
		var running, ended atomic.Int64
		err := jobs.Work(ctx, 3, func(ctx context.Context, job *intJob) error {
			deadline, _ := ctx.Deadline()
			if n := running.Add(1); n > 3 || ctx.Value(key{}) != "value" || time.Until(deadline) != recipe.DefaultJobTimeout || job.Key() != keys[job.Value] {
				t.Errorf("job %s is one of %d, with the value %v and the deadline %v", job.Key(), n, ctx.Value(key{}), deadline)
			}
			_, err := c.Node("a").Delete(ctx, jobsDone, job.Condition())
			time.Sleep(time.Second)
			running.Add(-1)
			ended.Add(1)
			return err
		})
		if !errors.Is(err, context.DeadlineExceeded) || ended.Load() != 12 {
			t.Errorf("after %d jobs: %v", ended.Load(), err)
		}
		checkDrained(t, c, "{}")
	})
}

type fieldError struct{ text string }

func (e *fieldError) Error() string { return e.text }

func TestBadJobBecomesADeadLetterAndStopsNoOther(t *testing.T) {
	for name, test := range map[string]struct {
		run        jobFunc
		deliveries int
		reason     string
	}{
		"error":       {func(context.Context, *intJob) error { return io.EOF }, 2, "EOF"},
		"panic":       {func(context.Context, *intJob) error { panic("boom") }, 2, "panic: boom"},
		"nil pointer": {func(context.Context, *intJob) error { return (*fieldError)(nil) }, 2, "nil pointer"},
		"Goexit":      {func(context.Context, *intJob) error { runtime.Goexit(); return nil }, 2, "runtime.Goexit"},
		"timeout":     {lasting(time.Hour), 2, "timeout of 3s"},
		"hang":        {nil, 2, "timeout of 3s"},
		"give up":     {func(context.Context, *intJob) error { return fmt.Errorf("bad: %w", recipe.GiveUp(io.EOF)) }, 1, "bad: EOF"},
		"no reason":   {func(context.Context, *intJob) error { return recipe.GiveUp(nil) }, 1, "given up"},
		"rejected operations": {func(_ context.Context, job *intJob) error {
			job.OnAck(cluster.Remove(tree.Path{"absent"}))
			return nil
		}, 2, "absent"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				run := test.run
				if run == nil {
					run = func(context.Context, *intJob) error { <-t.Context().Done(); return nil }
				}
				jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 2})
				must(jobs.Put(t.Context(), 0))(t)
				must(jobs.Put(t.Context(), 1))(t)
				w := startWork(t, jobs, 1, recipe.WorkOptions{Timeout: 3 * time.Second}, func(ctx context.Context, job *intJob) error {
					if job.OnAck(cluster.Add(jobsDone, 1)); job.Value == 1 {
						return nil
					}
					return run(ctx, job)
				})
				c.Advance(11 * time.Second)
				checkLetter(t, jobs, test.deliveries, test.reason)
				if done, _ := c.Converged().Get(jobsDone); done.Value().Int() != 1 || len(w.failed()) != test.deliveries {
					t.Errorf("%v jobs are done, and the failures are %q", done.Value(), w.failed())
				}
			})
		})
	}
}

func TestUndecodableJobIsRetried(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 2})
		must(jobs.Queue.Put(t.Context(), "text"))(t)
		startWork(t, jobs, 1, recipe.WorkOptions{}, lasting(0))
		c.Advance(2 * time.Second)
		checkLetter(t, jobs, 2, "does not decode into int")
	})
}

func TestFailedJobsWaitWithBackoffAndJitterByDefault(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		const count = 20
		jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{})
		var starts [count][3]time.Time
		for i := range count {
			must(jobs.Put(t.Context(), i))(t)
		}
		w := startWork(t, jobs, count, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			if starts[job.Value][job.Deliveries()-1] = time.Now(); job.Deliveries() == 3 && job.Reason() == "EOF" {
				return nil
			}
			return io.EOF
		})
		c.Advance(4 * time.Second)
		w.stop()
		for i, most := range []time.Duration{time.Second, 2 * time.Second} {
			var waits []time.Duration
			for _, s := range starts {
				waits = append(waits, s[i+1].Sub(s[i]))
			}
			if low, high := slices.Min(waits), slices.Max(waits); low < most*3/4 || high > most+100*time.Millisecond || high-low < most/20 {
				t.Errorf("the waits after delivery %d are %v", i+1, waits)
			}
		}
		checkDrained(t, c, "{}")
	})
}

func TestPostponedJobUsesNoDelivery(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		jobs, began := jobsOn(t, c.Node("a"), recipe.QueueConfig{Deliveries: 1}), time.Now()
		must(jobs.Put(t.Context(), 0))(t)
		var calls atomic.Int64
		w := startWork(t, jobs, 2, recipe.WorkOptions{}, func(_ context.Context, job *intJob) error {
			calls.Add(1)
			if job.OnAck(cluster.Add(jobsDone, 1)); time.Since(began) < 5*time.Second {
				return fmt.Errorf("not yet: %w", recipe.Postpone(2*time.Second))
			}
			return nil
		})
		c.Advance(7 * time.Second)
		if checkDrained(t, c, `{"done":1}`); calls.Load() != 4 || len(w.failed()) > 0 {
			t.Errorf("%d calls, with the failures %q", calls.Load(), w.failed())
		}
	})
}

func TestChainOfJobsRunsExactlyOnce(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		const length = 20
		for _, id := range names {
			jobs := jobsOn(t, c.Node(id), recipe.QueueConfig{TTL: 3 * time.Second, Backoff: 50 * time.Millisecond})
			startWork(t, jobs, 2, recipe.WorkOptions{}, func(ctx context.Context, job *intJob) error {
				if job.Value < length {
					next, err := jobs.PutOps(job.Value+1, recipe.PutOptions{Delay: 30 * time.Millisecond, Unique: "chain"})
					if err != nil {
						return err
					}
					job.OnAck(next...)
				}
				if job.Value%3 == 0 && job.Deliveries() == 1 {
					return io.EOF
				}
				return lasting(100*time.Millisecond)(ctx, job)
			})
		}
		jobs := jobsOn(t, c.Node("a"), recipe.QueueConfig{})
		must(jobs.PutWith(t.Context(), 1, recipe.PutOptions{Unique: "chain"}))(t)
		c.Advance(time.Second)
		if key := must(jobs.PutWith(t.Context(), 1, recipe.PutOptions{Unique: "chain"}))(t); key != "" {
			t.Errorf("a duplicate has the key %s", key)
		}
		c.Partition(c.Leader())
		c.Advance(15 * time.Second)
		c.Heal()
		c.Advance(15 * time.Second)
		checkDrained(t, c, fmt.Sprintf(`{"done":%d}`, length))
	})
}

func TestWorkRejectsBadArguments(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		ctx, jobs := within(t, time.Minute), jobsOn(t, c.Node("a"), recipe.QueueConfig{MaxBackoff: time.Millisecond})
		_, badConfig := recipe.NewJobs[int](c.Node("a"), queuePath, recipe.QueueConfig{MaxBackoff: -1})
		for want, err := range map[string]error{
			"n is 0":     jobs.Work(ctx, 0, lasting(0)),
			"n is 10001": jobs.Work(ctx, recipe.MaxWorkers+1, lasting(0)),
			"nil":        jobs.Work(ctx, 1, nil),
			"Timeout":    jobs.WorkWith(ctx, 1, recipe.WorkOptions{Timeout: -1}, lasting(0)),
			"MaxBackoff": badConfig,
		} {
			if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrInvalid with %q", err, want)
			}
		}
		must(c.Node("a").Put(ctx, queuePath, "text"))(t)
		if err := jobs.Work(ctx, 3, lasting(0)); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("on a path with other data: %v", err)
		}
	})
}

func TestFunctionCanBeCalledWithALiteralJob(t *testing.T) {
	job := &intJob{Value: 1}
	job.Condition()
	if err := lasting(0)(t.Context(), job); err != nil || job.Key()+job.Reason() != "" || job.Deliveries() != 0 || job.Token() != 0 || job.Stopping() != nil {
		t.Errorf("the job is %+v after %v", job, err)
	}
}
