package account

import (
	"container/list"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Job is one piece of work and the memory that it holds. Its methods are safe for concurrent use.
// On a nil Job they do nothing and succeed.
type Job struct {
	account *Account
	number  uint64
	// cache marks a job from BeginCache.
	cache bool
	// kept is the tree given to Keep. listed reports that the job is among the account's keepers.
	kept   atomic.Pointer[tree.Tree]
	listed atomic.Bool

	// The account's mutex guards these fields.
	held Usage
	// promised is a part of held[Watches]; see Promise.
	promised int64
	pinned   pinnedBytes
	// element and keeper are the job's places in the account's jobs and keepers, or nil.
	element, keeper *list.Element
	shed            func(cause error)
	// sheddable reports that the account counts the job as worth shedding.
	sheddable bool
	// reservedAt is when the job last grew, and shedAt is when it was shed.
	reservedAt, shedAt time.Time
	ended              bool
}

// reserved returns what the job holds for work that ends by itself.
func (j *Job) reserved() int64 { return j.held.Total() - j.held[Watches] }

// Held returns what the job holds of a kind.
func (j *Job) Held(kind Kind) int64 {
	if j == nil {
		return 0
	}
	j.account.lock()
	defer j.account.mu.Unlock()
	return j.held[kind]
}

// Account returns the job's account.
func (j *Job) Account() *Account {
	if j == nil {
		return nil
	}
	return j.account
}

// Begin starts a job that holds nothing yet. The caller must call [Job.End].
func (a *Account) Begin() *Job {
	if a == nil {
		return nil
	}
	return &Job{account: a, number: a.begun.Add(1)}
}

// BeginCache starts a job whose memory only saves time. The account sheds it before any other job, and
// neither counts nor logs that, because no request fails.
func (a *Account) BeginCache() *Job {
	j := a.Begin()
	if j != nil {
		j.cache = true
	}
	return j
}

// BeginInstall starts the job of installing a snapshot. The new state takes the old one's place in the
// budget, so the job holds the old state.
func (a *Account) BeginInstall(old fsm.State) *Job {
	j := a.Begin()
	j.Record(Snapshots, old.Memory())
	return j
}

type jobKey struct{}

// WithJob returns a context whose work is charged to j. All steps of one request must share a job:
// two jobs of one goroutine could wait for each other.
func WithJob(ctx context.Context, j *Job) context.Context { return context.WithValue(ctx, jobKey{}, j) }

// JobOf returns the job of ctx, or nil.
func JobOf(ctx context.Context) *Job {
	j, _ := ctx.Value(jobKey{}).(*Job)
	return j
}

// Join returns a context that has a job of this account. If ctx has one, that is used and done does
// nothing, so memory that the caller does not release stays reserved until that job ends. Otherwise
// Join begins a job, which done ends.
func (a *Account) Join(ctx context.Context) (_ context.Context, j *Job, done func()) {
	if j = JobOf(ctx); j != nil && j.account == a {
		return ctx, j, func() {}
	}
	j = a.Begin()
	return WithJob(ctx, j), j, j.End
}

// Reserve adds bytes to what the job holds. It waits for its turn until ctx is done, and then fails
// with an error that matches ErrBusy and the cause of ctx. A job may call it repeatedly as it grows.
func (j *Job) Reserve(ctx context.Context, kind Kind, bytes int64) error {
	if j == nil || bytes <= 0 {
		return nil
	}
	return j.account.reserve(ctx, j, kind, bytes)
}

// Release returns bytes that the job has reserved.
func (j *Job) Release(kind Kind, bytes int64) {
	if j == nil || bytes <= 0 {
		return
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	a.add(j, kind, -min(bytes, j.held[kind]))
}

// Retain sets what the job holds as Watches to total bytes. It does not block. It fails with ErrBusy,
// and changes nothing, if the job would grow beyond SmallJob and all watches beyond their share.
func (j *Job) Retain(total int64) error { return j.Promise(total, 0) }

// Promise is like Retain, but the promised part of total is allocated only if the embedding service asks for it.
// The heap limit ignores that part, because refusing or shedding the job for it might free nothing.
func (j *Job) Promise(total, promised int64) error {
	err := j.TryPromise(total, promised)
	if err != nil {
		j.account.CountRejection()
	}
	return err
}

// CountRejection records that a failure of [Job.TryPromise] has refused or ended a watch.
func (a *Account) CountRejection() {
	a.lock()
	defer a.mu.Unlock()
	a.mu.rejected++
}

// TryPromise is like Promise, but a failure does not count as a rejection.
func (j *Job) TryPromise(total, promised int64) error {
	if j == nil {
		return nil
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	more := total - j.held[Watches]
	for _, check := range [...]struct{ total, more, used, share int64 }{
		{total - promised, more - promised + j.promised, a.mu.used[Watches] - a.mu.promised, a.watchShare(min(a.mu.ceiling, a.mu.heap.room), a.mu.pinned.inHeap)},
		{total, more, a.mu.used[Watches], a.watchShare(a.mu.ceiling, a.mu.pinned.total)},
	} {
		if check.more > 0 && check.total > SmallJob && check.used+check.more > check.share {
			return fmt.Errorf("%w: the watch needs %d bytes of memory, and this node's watches use %d of %d; use another node, or watch less",
				errs.ErrBusy, check.total, check.used, check.share)
		}
	}
	a.setPromised(j, promised)
	a.add(j, Watches, more)
	return nil
}

// Record sets what the job holds of a kind to total bytes, whether or not they fit. It does not block.
func (j *Job) Record(kind Kind, total int64) {
	if j == nil {
		return
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	a.record(j, kind, total)
}

// RecordPromise is like Promise, but succeeds whether or not the bytes fit.
func (j *Job) RecordPromise(total, promised int64) {
	if j == nil {
		return
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	a.setPromised(j, promised)
	a.record(j, Watches, total)
}

func (a *Account) record(j *Job, kind Kind, total int64) {
	if more := total - j.held[kind]; more != 0 {
		a.add(j, kind, more)
		lifecycle.Wake(a.wake)
	}
}

// Keep declares that the job keeps t alive while it waits for something slow, such as a client. It
// replaces the previous tree, and nil clears it. What later trees no longer share with t is
// charged as OldTrees. Frequent calls rarely take a lock.
func (j *Job) Keep(t *tree.Tree) {
	if j == nil {
		return
	}
	if j.kept.Store(t); t != nil && !j.listed.Load() {
		a := j.account
		a.lock()
		defer a.mu.Unlock()
		if a.list(j); j.keeper == nil && !j.ended {
			j.keeper = a.mu.keepers.PushBack(j)
			j.listed.Store(true)
		}
	}
}

// KeepCurrent keeps the node's current tree and returns it. It returns nil if the job keeps a tree already.
func (j *Job) KeepCurrent() *tree.Tree {
	if j == nil || j.account.states == nil || j.kept.Load() != nil {
		return nil
	}
	t := j.account.states.Tree()
	j.Keep(t)
	return t
}

// Drop stops keeping t, unless another tree has replaced it.
func (j *Job) Drop(t *tree.Tree) {
	if j != nil {
		j.kept.CompareAndSwap(t, nil)
	}
}

// OnShed lets the account end the job to free its memory, by calling shed at most once with an
// error that matches ErrBusy. shed must make the job end soon. It runs under the account's lock, so
// it must not block or use the account, and never runs after End has returned. Nil withdraws it.
func (j *Job) OnShed(shed func(cause error)) {
	if j == nil {
		return
	}
	j.account.lock()
	defer j.account.mu.Unlock()
	j.shed = shed
	j.account.countSheddable(j)
	j.account.list(j)
}

// End releases all that the job holds. It is idempotent. Later calls of other methods hold nothing.
func (j *Job) End() {
	if j == nil {
		return
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	if j.ended {
		return
	}
	a.noteFinished(j, j.reserved())
	a.setPromised(j, 0)
	a.setPinned(j, pinnedBytes{})
	for kind, bytes := range j.held {
		a.mu.used[kind] -= bytes
		a.noteRelease(Kind(kind), bytes)
	}
	if j.element != nil {
		a.mu.jobs.Remove(j.element)
	}
	if j.keeper != nil {
		a.mu.keepers.Remove(j.keeper)
	}
	j.held, j.ended = Usage{}, true
	a.countSheddable(j)
	j.kept.Store(nil)
	a.released()
}
