// Package account is a node's one account of the memory that work holds beside the state.
//
// A [Job] is one request, watched query or transfer. It reserves memory before it allocates, in
// one of three ways:
//
//   - Work that ends by itself calls [Job.Reserve], which waits its turn. Older jobs go first.
//   - Watches stay until their clients leave, so waiting for their memory is futile. They call
//     [Job.Retain] or [Job.Promise], which fail at once beyond their share of the capacity.
//   - Work that cannot wait, such as a committed restore, calls [Job.Record].
//
// Invariant: the reservations exceed the capacity by at most what one job, the overdrawn one, has
// reserved, by [SmallJob] for each other job, and by the bodies' share. Without the
// overdrawn job, half-served jobs could wait for each other forever, and a job
// larger than the capacity could never run.
//
// Recorded work, small queued writes, idempotency keys and the old trees that readers keep alive can
// also push the total above the capacity. [Account.Run] then sheds jobs that their clients can resume or repeat.
package account

import (
	"cmp"
	"container/list"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/tree"
)

// Kind says what memory is used for.
type Kind uint8

const (
	// Watches are the results of watched queries, views and indexes, and open streams.
	Watches Kind = iota
	// Queries are results that are being computed or sent.
	Queries
	// History is past trees that were rebuilt, and the changes read for them.
	History
	// OldTrees is what only the readers of earlier revisions keep alive; see [Job.Keep].
	OldTrees
	// Bodies are request bodies, and what is parsed from them.
	Bodies
	// Snapshots are snapshots and backups in transfer.
	Snapshots
	// Writes are the writes that are queued for the leader; see [Account.AdmitWrite].
	Writes
	// Keys are the stored idempotency keys, which [Account.Run] measures.
	Keys

	kinds
)

var kindNames = [kinds]string{"watches", "queries", "history", "old_trees", "bodies", "snapshots", "writes", "keys"}

// String returns the name of the kind in metrics.
func (k Kind) String() string { return kindNames[k] }

// Usage is a number of bytes for each Kind.
type Usage [kinds]int64

// Total returns the sum over all kinds.
func (u Usage) Total() (total int64) {
	for _, bytes := range u {
		total += bytes
	}
	return total
}

// SmallJob is the size up to which a job neither waits nor is rejected or shed, so that locks and
// small requests work on a node that is short of memory. A connection costs about as much.
const SmallJob = 32 << 10

// Account tracks the memory of a node's jobs. A nil Account has no limit.
type Account struct {
	fullCapacity int64
	writeBuffer  int64
	states       *applied.Publisher
	// begun counts the jobs, and so orders them.
	begun atomic.Uint64
	// wake tells Run that there is something to watch. It has capacity 1.
	wake chan struct{}

	mu struct {
		sync.Mutex
		// capacity is fullCapacity, less what an oversized state or the real heap takes from it.
		capacity int64
		// ceiling is the capacity before the heap is considered.
		ceiling int64
		heap    heapWatch
		used    Usage
		// promised is the part of used[Watches] that the heap need not contain; see Job.Promise.
		promised int64
		// pinned is the part of used[Watches] that views and indexes hold; see Job.Pin.
		pinned pinnedBytes
		// jobs lists the jobs that hold memory, keep a tree or can be shed.
		jobs list.List
		// keepers lists those that have kept a tree since Run last looked, and sheddable counts those that
		// are worth shedding. With these, an idle watch costs Run nothing.
		keepers   list.List
		sheddable int
		// queue has the reservations that wait, ordered by the age of their jobs.
		queue []*waiter
		// overdrawn is the job that may exceed the capacity, or nil.
		overdrawn *Job
		// releasedAt is when a job last released more than SmallJob.
		releasedAt time.Time
		// restoring reports that a restore is imminent. It needs the memory that an overdraft would take.
		restoring bool
		turns     turns
		// rejected and shed count jobs.
		rejected, shed uint64
	}
}

// waiter is a call of Job.Reserve that waits.
type waiter struct {
	job   *Job
	kind  Kind
	bytes int64
	since time.Time
	// granted is closed when the memory is reserved.
	granted chan struct{}
}

// New returns an account with the given capacity in bytes. states may be nil if Run is not called.
func New(capacity int64, states *applied.Publisher) *Account {
	a := &Account{fullCapacity: capacity, states: states, wake: make(chan struct{}, 1)}
	a.mu.capacity, a.mu.ceiling, a.mu.heap.room, a.mu.heap.read = capacity, capacity, noHeapLimit, readHeap
	return a
}

// Stats is the state of an account.
type Stats struct {
	Capacity int64
	Used     Usage
	// Waiting is the number of reservations that wait now.
	Waiting int
	// Rejected and Shed count the jobs that got no memory, and those that were ended to free it.
	Rejected, Shed uint64
}

// Stats returns the current figures.
func (a *Account) Stats() Stats {
	a.lock()
	defer a.mu.Unlock()
	return Stats{a.mu.capacity, a.mu.used, len(a.mu.queue), a.mu.rejected, a.mu.shed}
}

// watchShare is the most that the kind Watches may hold of a capacity: the pinned bytes, and two thirds of what
// they and the keys leave. The rest is always left to requests.
func (a *Account) watchShare(capacity, pinned int64) int64 {
	return pinned + (max(capacity, a.leastCapacity(pinned))-a.mu.used[Keys]-pinned)/3*2
}

// Pinned returns what views and indexes hold, and the current capacity.
func (a *Account) Pinned() (bytes, capacity int64) {
	if a == nil {
		return 0, 0
	}
	a.lock()
	defer a.mu.Unlock()
	return a.mu.pinned.total, a.mu.capacity
}

// leastCapacity keeps some work possible beside what cannot be shed, or a node could not even be backed up or drained.
func (a *Account) leastCapacity(pinned int64) int64 {
	return a.fullCapacity/8 + a.mu.used[Keys] + pinned
}

// bodyShare is what request bodies may hold without waiting, so that ordinary writes do not queue
// behind a storm of expensive reads.
func (a *Account) bodyShare() int64 { return a.fullCapacity / 8 }

func (a *Account) reserve(ctx context.Context, j *Job, kind Kind, bytes int64) error {
	a.lock()
	exempt := j.reserved()+bytes <= SmallJob || kind == Bodies && a.mu.used[Bodies]+bytes <= a.bodyShare()
	if exempt || (len(a.mu.queue) == 0 || a.mu.overdrawn == j) && a.admit(j, bytes) {
		a.add(j, kind, bytes)
		a.mu.Unlock()
		return nil
	}
	w := &waiter{job: j, kind: kind, bytes: bytes, since: time.Now(), granted: make(chan struct{})}
	at, _ := slices.BinarySearchFunc(a.mu.queue, j.number, func(w *waiter, number uint64) int { return cmp.Compare(w.job.number, number) })
	a.mu.queue = slices.Insert(a.mu.queue, at, w)
	a.serveQueue()
	lifecycle.Wake(a.wake)
	a.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	a.lock()
	defer a.mu.Unlock()
	if at = slices.Index(a.mu.queue, w); at < 0 {
		return nil // granted meanwhile
	}
	a.mu.queue = slices.Delete(a.mu.queue, at, at+1)
	a.serveQueue()
	a.mu.rejected++
	return fmt.Errorf("%w: this node had no memory free for the request in time (%d bytes for %v); nothing was changed; retry later: %w",
		errs.ErrBusy, bytes, kind, context.Cause(ctx))
}

// admit reports whether j may reserve more bytes now, and makes it the overdrawn job if it needs to be.
func (a *Account) admit(j *Job, bytes int64) bool {
	switch {
	case a.mu.overdrawn == j || j.ended:
		return true
	case a.load()+bytes <= a.mu.capacity:
		return true
	case a.mu.overdrawn == nil && !a.mu.restoring && a.waitingIsFutile(j):
		a.mu.overdrawn = j
		return true
	}
	return false
}

// waitingIsFutile reports whether j would gain little by waiting for other jobs to end: those that
// are running hold little, or no large job has finished for a while. An overdraft on top of a full
// account would otherwise be the rule under load, and not the exception.
func (a *Account) waitingIsFutile(j *Job) bool {
	running := a.mu.used[Queries] + a.mu.used[History] + a.mu.used[Bodies] + a.mu.used[Snapshots] - j.reserved()
	for _, w := range a.mu.queue {
		if w.job != j {
			running -= w.job.reserved()
		}
	}
	return running <= a.mu.capacity/4 ||
		len(a.mu.queue) > 0 && time.Since(a.mu.queue[0].since) >= maxWait && time.Since(a.mu.releasedAt) >= maxWait
}

// serveQueue grants the waiting reservations in order, until one does not fit.
func (a *Account) serveQueue() {
	for len(a.mu.queue) > 0 && a.admit(a.mu.queue[0].job, a.mu.queue[0].bytes) {
		w := a.mu.queue[0]
		a.mu.queue[0], a.mu.queue = nil, a.mu.queue[1:]
		a.add(w.job, w.kind, w.bytes)
		close(w.granted)
	}
}

// add changes what j holds by bytes, which may be negative.
func (a *Account) add(j *Job, kind Kind, bytes int64) {
	if j.ended {
		return
	}
	a.list(j)
	j.held[kind] += bytes
	a.mu.used[kind] += bytes
	a.countSheddable(j)
	if bytes < 0 {
		a.noteRelease(kind, -bytes)
		if kind != Watches && j.reserved() <= SmallJob {
			a.noteFinished(j, j.reserved()-bytes)
		}
		a.released()
	} else if j.reserved() > SmallJob {
		j.reservedAt = time.Now()
	}
}

func (a *Account) noteRelease(kind Kind, bytes int64) {
	if kind != Watches && bytes > SmallJob {
		a.mu.releasedAt = time.Now()
	}
}

// noteFinished records that j has given up the bytes that it had reserved.
func (a *Account) noteFinished(j *Job, bytes int64) {
	if bytes > SmallJob && j.shedAt.IsZero() {
		a.mu.turns.noteFinished(j.reservedAt)
	}
}

// released passes freed memory to the waiting reservations.
func (a *Account) released() {
	if j := a.mu.overdrawn; j != nil && (j.reserved() <= SmallJob || a.load() <= a.mu.capacity) {
		a.mu.overdrawn = nil
	}
	a.serveQueue()
}

// list adds j to the jobs that Run looks at when memory is short.
func (a *Account) list(j *Job) {
	if j.element == nil && !j.ended {
		j.element = a.mu.jobs.PushBack(j)
	}
}

// countSheddable must follow each change of j.held or j.shed.
func (a *Account) countSheddable(j *Job) {
	if j.sheddable {
		a.mu.sheddable--
	}
	if j.sheddable = j.shed != nil && j.held.Total() > SmallJob; j.sheddable {
		a.mu.sheddable++
	}
}

// TryReserve is like [Job.Reserve], but reports false instead of waiting, and never overdraws.
func (j *Job) TryReserve(kind Kind, bytes int64) bool { return j.tryReserve(kind, bytes, 1) }

// TryReserveSpare is like [Job.TryReserve], but leaves half of the capacity free. It is for work that
// cannot be shed, may last long, and can also be done with less memory.
func (j *Job) TryReserveSpare(kind Kind, bytes int64) bool { return j.tryReserve(kind, bytes, 2) }

// tryReserve reserves bytes if the load then fits in the capacity divided by divisor.
func (j *Job) tryReserve(kind Kind, bytes, divisor int64) bool {
	if j == nil {
		return true
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	if len(a.mu.queue) > 0 || a.load()+bytes > a.mu.capacity/divisor {
		return false
	}
	a.add(j, kind, bytes)
	return true
}

// Charge adds bytes to what the job holds, whether or not they fit. It does not block, so the
// caller must bound them.
func (j *Job) Charge(kind Kind, bytes int64) {
	if j == nil {
		return
	}
	j.account.lock()
	defer j.account.mu.Unlock()
	j.account.add(j, kind, bytes)
}

// Forfeit lets another job become the overdrawn one, if j is. j keeps what it holds. A job calls
// it when it waits for something that may never happen and that shedding cannot interrupt.
func (j *Job) Forfeit() {
	if j == nil {
		return
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	if a.mu.overdrawn == j {
		a.mu.overdrawn = nil
		a.serveQueue()
	}
}

// alwaysAttempted is the bound up to which a query runs even on a node with a smaller capacity. It
// covers the bound of a query that only the work limit restricts, which is far too high for most.
const alwaysAttempted = 128 << 20

// CheckBound returns an error that matches ErrTooLarge if a query that may take the given number of
// bytes is too large to attempt. [Job.Reserve] would let it overdraw the account by any amount.
func (j *Job) CheckBound(bytes int64) error {
	if j == nil || bytes <= max(j.account.fullCapacity, alwaysAttempted) {
		return nil
	}
	return fmt.Errorf("%w: the query may need %d bytes of memory, and this node has %d for all requests; select less",
		tree.ErrTooLarge, bytes, j.account.fullCapacity)
}
