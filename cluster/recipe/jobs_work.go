package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
)

const (
	// DefaultJobTimeout is the default for [WorkOptions.Timeout].
	DefaultJobTimeout = 10 * time.Minute
	// DefaultJobGrace is the default for [WorkOptions.Grace].
	DefaultJobGrace = 5 * time.Second
	// MaxWorkers is the largest number of workers for one call of [Jobs.Work].
	MaxWorkers = 10_000
)

// WorkOptions are the options of [Jobs.WorkWith]. A zero field takes its default. They are not stored, so
// instances with different options can share a queue.
type WorkOptions struct {
	// Timeout is how long the function may run for one delivery. The default is [DefaultJobTimeout].
	Timeout time.Duration
	// Grace is how long running jobs may continue once the context of Work is done. The default is
	// [DefaultJobGrace], and a negative value means that their contexts are canceled at once.
	Grace time.Duration
	// Failed is called with a job's key when a delivery fails, its lease is lost, or its result begins to wait for room
	// (see [Job.OnAck]). The error of a panic holds the stack trace. The key is empty for an error that prevents
	// taking jobs, such as a quota that leaves no room for a dead letter. Calls can be concurrent, and each
	// blocks a worker. The default logs to [cluster.Node.Logger].
	Failed func(key string, err error)
}

// Work calls run for each job that this instance takes, for up to n jobs at a time. It extends each job's
// lease while run is running. Any number of instances can call Work, each with its own n. They share
// the jobs, and [Inspector.Workers] lists them. Idle workers write nothing.
//
// The result of run decides what happens to the job:
//
//   - nil acknowledges the job, together with the operations of [Job.OnAck]. If a limit leaves no room for
//     those, the job waits for room or runs again after a backoff, without using a delivery.
//   - An error, a panic or [runtime.Goexit] fails the delivery. The job is delivered again after a backoff,
//     and becomes a dead letter after its last delivery. So does a value that does not decode into T, which
//     another version of the program may be able to run.
//   - An error from [GiveUp] makes the job a dead letter.
//   - An error from [Postpone] delays the job without using a delivery.
//
// The context of run has the values of ctx. It is canceled with the cause [ErrLost] if the job is canceled or
// its lease cannot be extended, and has a deadline of [DefaultJobTimeout]. If run has not returned 1 s after that
// deadline, the delivery fails, and the call no longer counts toward n. Its result is then ignored.
//
// When ctx is done, Work takes no more jobs, and returns as soon as the running ones have finished. After
// [DefaultJobGrace] it cancels their contexts, and returns within a further 2 s, even if run does not. Jobs that fail
// or do not finish during a stop are available to other instances at once, behind those that wait, and use no delivery.
// Close the node only after Work has returned, because returning a job is a write.
//
// Work keeps waiting while the cluster has no leader or is at a limit. Its error is never nil. It wraps the cause
// of ctx, [cluster.ErrClosed], [cluster.ErrWrongKind] if the path has another use at the start, or [cluster.ErrInvalid] if run is
// nil or n is not between 1 and [MaxWorkers].
func (j *Jobs[T]) Work(ctx context.Context, n int, run func(ctx context.Context, job *Job[T]) error) error {
	return j.WorkWith(ctx, n, WorkOptions{}, run)
}

// WorkWith is like [Jobs.Work] with options. It returns [cluster.ErrInvalid] if Timeout is negative.
func (j *Jobs[T]) WorkWith(ctx context.Context, n int, options WorkOptions, run func(ctx context.Context, job *Job[T]) error) error {
	var invalid string
	switch {
	case run == nil:
		invalid = "the function is nil"
	case n < 1 || n > MaxWorkers:
		invalid = fmt.Sprintf("n is %d, must be between 1 and %d", n, MaxWorkers)
	case options.Timeout < 0:
		invalid = fmt.Sprintf("Timeout is %v, must not be negative", options.Timeout)
	}
	if invalid != "" {
		return wrap("work", j.path, fmt.Errorf("%w: %s", cluster.ErrInvalid, invalid))
	}
	options.Timeout, options.Grace = cmp.Or(options.Timeout, DefaultJobTimeout), cmp.Or(options.Grace, DefaultJobGrace)
	if options.Failed == nil {
		options.Failed = func(key string, err error) { logFailure(j.node, "job failed", j.path, err, "key", key) }
	}
	p := &pool{queue: j.Queue, options: options}
	p.handle = func(ctx context.Context, task *Task) ([]cluster.Op, error) {
		job := &Job[T]{task: task, stopping: p.taking.Done()}
		// Unlike codec.Decode, this accepts null, with which a producer asks for a job without arguments.
		if err := task.value.Decode(&job.Value); err != nil {
			return nil, fmt.Errorf("the value does not decode into %T: %w", job.Value, err)
		}
		err := run(ctx, job)
		job.mu.Lock()
		defer job.mu.Unlock()
		return slices.Clip(job.ops), err
	}
	return wrap("work", j.path, p.run(ctx, n))
}

// pool is the workers of one call of Work. It stops in three steps, each of which cancels a context.
type pool struct {
	queue   *Queue
	options WorkOptions
	// handle decodes a task and calls the user's function. It returns the operations for the acknowledgement.
	handle func(ctx context.Context, task *Task) ([]cluster.Op, error)

	// taking ends when the stop begins, running after the grace period, and writing when the
	// results of the jobs can no longer be stored in time.
	taking, running, writing context.Context
	// reported is when an error of Take was last reported, in Unix nanoseconds.
	reported atomic.Int64
	limited  limitedJobs
	shortage shortage
	// mixed reports that a job has finished without storing a value. Such jobs drain a full cluster, so no
	// worker waits for room any more.
	mixed atomic.Bool
	// started reports that the path was usable once. Any other use of it is then waited out.
	started atomic.Bool
}

// run runs n workers until ctx is done or Take fails permanently, and returns the cause.
func (p *pool) run(ctx context.Context, n int) error {
	var stop context.CancelCauseFunc
	var interrupt, abort context.CancelFunc
	p.taking, stop = context.WithCancelCause(ctx)
	p.running, interrupt = context.WithCancel(context.Background())
	p.writing, abort = context.WithCancel(context.WithoutCancel(ctx))

	pools := &p.queue.claimer().pools
	pools.Add(1)
	defer pools.Add(-1)
	var workers, stopper sync.WaitGroup
	workers.Go(func() { stop(p.register(n)) })
	for range n {
		workers.Go(func() { stop(p.work()) })
	}
	closed := p.queue.node.Done()
	stopper.Go(func() {
		select {
		case <-p.taking.Done():
		case <-closed:
			stop(cluster.ErrClosed)
		}
		select {
		case <-time.After(p.options.Grace):
		case <-closed:
		case <-p.writing.Done():
		}
		interrupt()
		ctxutil.Sleep(p.writing, unwindTimeout+leaveTimeout)
		abort()
	})
	workers.Wait()
	abort()
	stopper.Wait()
	return context.Cause(p.taking)
}

// work is the loop of one worker. It returns the reason to stop.
func (p *pool) work() error {
	var acking sync.WaitGroup
	defer acking.Wait()
	for {
		task, err := p.take()
		if err != nil {
			return err
		}
		result := p.supervise(task)
		acking.Wait()
		if result.err == nil && len(result.ops) == 0 {
			// The next claim shares a commit with this acknowledgement, which halves the time per short job.
			// Other results are stored first, so that the worker's next job sees their operations.
			acking.Go(func() { p.settle(task, result) })
		} else {
			p.settle(task, result)
		}
	}
}

// take returns the next task, or the reason to stop.
func (p *pool) take() (*Task, error) {
	for pause := minRetryDelay; p.taking.Err() == nil; pause = min(2*pause, maxRetryDelay) {
		task, err := p.queue.Take(boundedTake{p.taking, p.writing.Done()})
		switch {
		case err == nil && p.taking.Err() != nil:
			_ = p.write(task, task.Release) // if this fails, the lease expires
		case err == nil:
			return task, nil
		case errors.Is(err, cluster.ErrClosed):
			return nil, err
		case errors.Is(err, cluster.ErrWrongKind) && !p.started.Load(): // register decides
		case !transient(err) && p.taking.Err() == nil:
			// All workers get the same error, so one of them reports it.
			if now, last := time.Now().UnixNano(), p.reported.Load(); time.Duration(now-last).Abs() >= maxRetryDelay && p.reported.CompareAndSwap(last, now) {
				p.options.Failed("", err)
			}
		}
		ctxutil.Sleep(p.taking, pause)
	}
	return nil, context.Cause(p.taking)
}
