package recipe

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

const (
	// DefaultJobBackoff is the default for [QueueConfig.Backoff] in [NewJobs].
	DefaultJobBackoff = time.Second
	// DefaultJobJitter is the default for [QueueConfig.Jitter] in [NewJobs].
	DefaultJobJitter = 0.25
)

// Jobs is a [Queue] of values of type T, with a worker loop: see [Jobs.Work]. Values are converted
// as for a [cluster.Ref], so a put of one that could not be read back fails with [cluster.ErrInvalid].
// A producer whose type can only be marshaled uses [Queue.Put]. A task whose value is null runs with the zero T.
//
// A job is a task of the embedded Queue, whose other methods cancel, pause, resume and count jobs,
// and manage the dead letters. Instances that use Queue and Jobs can share a path. Jobs is safe for
// concurrent use.
type Jobs[T any] struct{ *Queue }

// NewJobs is like [NewQueue], but a failed job waits by default: a zero Backoff means [DefaultJobBackoff],
// or MaxBackoff if that is shorter, and a zero Jitter means [DefaultJobJitter]. The TTL does not limit how long
// a job may run. It is roughly the time until the job of a crashed instance is delivered again.
func NewJobs[T any](node Node, path tree.Path, cfg QueueConfig) (*Jobs[T], error) {
	if cfg.Backoff == 0 && cfg.MaxBackoff >= 0 {
		cfg.Backoff = min(DefaultJobBackoff, cmp.Or(cfg.MaxBackoff, DefaultJobBackoff))
	}
	cfg.Jitter = cmp.Or(cfg.Jitter, DefaultJobJitter)
	queue, err := NewQueue(node, path, cfg)
	if err != nil {
		return nil, err
	}
	return &Jobs[T]{queue}, nil
}

// Put adds a job, commits ops with it, and returns its key. It blocks and fails as [Queue.Put] does.
func (j *Jobs[T]) Put(ctx context.Context, value T, ops ...cluster.Op) (key string, err error) {
	return j.PutWith(ctx, value, PutOptions{}, ops...)
}

// PutAt is like [Jobs.Put], but the job does not start before when; see [Queue.PutAt].
func (j *Jobs[T]) PutAt(ctx context.Context, when time.Time, value T, ops ...cluster.Op) (key string, err error) {
	return j.PutWith(ctx, value, PutOptions{At: when}, ops...)
}

// PutWith is like [Jobs.Put], with a delay or a unique key. It returns an empty key and no error if
// the job is dropped as a duplicate; see [Queue.PutWith].
func (j *Jobs[T]) PutWith(ctx context.Context, value T, options PutOptions, ops ...cluster.Op) (key string, err error) {
	encoded, err := codec.EncodeMessage(value)
	if err != nil {
		return "", wrap("put", j.path, err)
	}
	return j.Queue.PutWith(ctx, encoded, options, ops...)
}

// PutOps returns the operations of [Jobs.PutWith] without blocking, so that the put can be part of another
// write, such as a transaction, [Job.OnAck] or [Firing.Commit]; see [Queue.PutOps].
func (j *Jobs[T]) PutOps(value T, options PutOptions) ([]cluster.Op, error) {
	encoded, err := codec.EncodeMessage(value)
	if err != nil {
		return nil, wrap("put", j.path, err)
	}
	return j.Queue.PutOps(encoded, options)
}

// Job is one delivery of a job to the function of [Jobs.Work]. Its methods do not block, and are safe
// for concurrent use.
//
// A test can call that function with &Job[T]{Value: v}. The methods of such a Job return zero values.
type Job[T any] struct {
	// Value is the value that was put. Each delivery decodes its own copy.
	Value T

	task     *Task
	stopping <-chan struct{}
	mu       sync.Mutex // guards ops
	ops      []cluster.Op
}

// ofTask returns get(task), or the zero value for a Job that no worker has created.
func ofTask[V any](task *Task, get func(*Task) V) (value V) {
	if task == nil {
		return value
	}
	return get(task)
}

// Key returns the key that [Jobs.Put] returned. It is the same for every delivery, so it can serve as
// an idempotency key for effects outside the tree.
func (j *Job[T]) Key() string { return ofTask(j.task, (*Task).Key) }

// Deliveries returns how many deliveries the job has used, including this one.
func (j *Job[T]) Deliveries() int { return ofTask(j.task, (*Task).Deliveries) }

// Reason returns the text of the last recorded failure of the job, or "".
func (j *Job[T]) Reason() string { return ofTask(j.task, (*Task).Reason) }

// Token returns this delivery's fencing token, which is greater than that of every earlier delivery
// of the job.
func (j *Job[T]) Token() uint64 { return ofTask(j.task, (*Task).Token) }

// Condition returns a write condition that is true while this worker owns the job. Afterwards, a write
// with the condition fails with [ErrLost].
func (j *Job[T]) Condition() cluster.Condition { return ofTask(j.task, (*Task).Condition) }

// Stopping returns a channel that is closed when [Jobs.Work] begins to stop, which is [WorkOptions.Grace]
// before the job's context is canceled. A job that cannot finish in that time can save its progress and
// return an error at once. That error uses no delivery.
func (j *Job[T]) Stopping() <-chan struct{} { return j.stopping }

// OnAck adds operations to the write that acknowledges the job if the function returns nil. They take effect
// exactly once, however often the job is delivered. If the cluster rejects them, for example because of a
// condition, the delivery fails with that error.
//
// A rejection by a quota or by the limit on memory or disk space uses no delivery. It is reported to
// [WorkOptions.Failed], and the job runs again after a backoff of at least 1 s, until there is room.
// If the job itself counts toward that quota or the memory limit, its worker may first keep the job for up to 1 minute
// and retry only the write. It does so if the job is at least as large as the operations' values. A stop or a lost
// lease ends that wait. Once a call of [Jobs.Work] has finished a job that stored no value, its workers never wait, so
// that they do not hold up such jobs.
//
// The operations are discarded if the function fails, or calls OnAck after it has returned.
func (j *Job[T]) OnAck(ops ...cluster.Op) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ops = append(j.ops, ops...)
}

// GiveUp returns an error with which the function of [Jobs.Work] makes its job a dead letter, however many
// deliveries are left. The error wraps reason, which may be nil, and can be wrapped in turn.
// For its effect on a reconciler, see [Reconciler.Run].
func GiveUp(reason error) error { return giveUp{reason} }

type giveUp struct{ reason error }

func (g giveUp) Unwrap() error { return g.reason }

func (g giveUp) Error() string {
	if g.reason == nil {
		return "given up"
	}
	return g.reason.Error()
}

// Postpone returns an error with which the function of [Jobs.Work] has its job delivered again after delay.
// That is no failure, and uses no delivery. The error can be wrapped. If the job is too large to be delayed (see
// [Task.Postpone]), the delivery fails instead. If a limit leaves no room to delay it, it waits at most one TTL.
// For its effect on a reconciler, see [Reconciler.Run].
func Postpone(delay time.Duration) error { return postponement(delay) }

type postponement time.Duration

func (p postponement) Error() string { return fmt.Sprint("postponed by ", time.Duration(p)) }
