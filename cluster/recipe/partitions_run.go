package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	// claimsPerWrite keeps a write small enough for the room that a full cluster leaves.
	claimsPerWrite = 128
	// maxGraces bounds, in grace periods, how long instances that keep joining and leaving can
	// postpone a rebalance.
	maxGraces = 3
)

// partitionsRun is one period during which an instance has its lease. After each change of the tree it
// computes the balanced assignment, and does its own part: it stops and releases the partitions that
// belong elsewhere, and claims its own once they are free. A claim is an insertion, so an instance
// whose tree is stale can cause a needless move, but never a second owner.
type partitionsRun struct {
	*Partitions
	entry *lease
	name  string
	work  func(ctx context.Context, p Partition) error

	workers map[int]*worker
	running sync.WaitGroup
	// wake signals that the tree has changed or a worker has finished.
	wake chan struct{}

	// seen identifies the set of instances, which last changed at changed. unbalanced is since when
	// this instance has had something to do, or zero.
	seen                uint64
	changed, unbalanced time.Time
}

// worker runs the function for one owned partition.
type worker struct {
	token uint64
	stop  context.CancelCauseFunc
	// done is closed when the worker has been stopped and the function has returned.
	done chan struct{}
}

func newPartitionsRun(s *Partitions, entry *lease, work func(context.Context, Partition) error) *partitionsRun {
	return &partitionsRun{
		Partitions: s, entry: entry, name: entry.path[len(entry.path)-1], work: work,
		workers: make(map[int]*worker), wake: make(chan struct{}, 1),
	}
}

// run owns partitions until ctx is done or the lease is lost. It never returns nil.
func (r *partitionsRun) run(ctx context.Context) error {
	r.entry.startRefresh()
	defer r.entry.leave(ctx, "leave") // deletes the claims too
	defer r.drain()
	// The workers' contexts derive from the lease's, so that a loss cancels them synchronously.
	ctx, stop := mergeContexts(r.entry.ctx, ctx)
	defer stop()
	r.running.Go(func() {
		for _, err := range r.node.Watch(ctx, tree.Subtree(r.path), cluster.OnlyChanges()) {
			if err != nil && ctx.Err() == nil {
				r.entry.lose(err)
			}
			r.signal()
		}
	})
	r.reclaim(ctx)
	for ctx.Err() == nil {
		var timeout <-chan time.Time
		switch pause, err := r.step(ctx); {
		case errors.Is(err, ErrLost):
			r.entry.lose(err)
		case rejected(err):
			continue // the local tree now has the change that got in the way
		case errors.Is(err, cluster.ErrQuota):
			timeout = time.After(r.cfg.TTL / RefreshesPerTTL)
		case transient(err):
			timeout = time.After(r.cfg.TTL / RetriesPerTTL)
		case err != nil && ctx.Err() == nil:
			return err
		case pause > 0:
			timeout = time.After(pause)
		}
		select {
		case <-r.wake:
		case <-timeout:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// drain waits for the stopped workers. Meanwhile the instance keeps its lease, so a function that hangs
// would idle all of its partitions. After each TTL, drain therefore releases those whose workers have
// finished, and marks the instance as leaving, so that the others claim them.
func (r *partitionsRun) drain() {
	ctx, drained := context.WithCancel(r.entry.ctx)
	var releasing sync.WaitGroup
	defer releasing.Wait()
	defer drained()
	releasing.Go(func() {
		leaving := cluster.Set(r.entry.path.Child("leaving"), true).If(r.entry.held())
		for wait(ctx, r.cfg.TTL); ctx.Err() == nil; {
			o := r.ownershipIn(r.node.Tree(), r.cfg.Count)
			if releases := r.reap(o); len(releases) == 0 && !slices.ContainsFunc(o.instances, r.isSelf) {
				wait(ctx, r.cfg.TTL)
			} else if _, err := r.node.Apply(ctx, append(releases, leaving)...); err != nil {
				wait(ctx, r.cfg.TTL)
			}
		}
	})
	r.running.Wait()
}

// isSelf reports whether entry is this instance's.
func (r *partitionsRun) isSelf(entry tree.Item) bool {
	return entry.Key() == r.name && entry.Created() == r.entry.token
}

func (r *partitionsRun) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// step does what the local tree calls for. If the grace period delays something, it returns for how long.
func (r *partitionsRun) step(ctx context.Context) (pause time.Duration, err error) {
	now := r.node.Tree()
	o := r.ownershipIn(now, r.cfg.Count)
	self := slices.IndexFunc(o.instances, r.isSelf)
	if self < 0 {
		return 0, errDeleted
	}
	if releases := r.reap(o); len(releases) > 0 {
		r.signal()
		_, err := r.node.Apply(ctx, releases...)
		if errors.Is(err, ErrLost) {
			err = nil // one claim is gone already; the next step finds out why
		}
		return 0, err
	}
	var surplus, wanted []int
	for p, target := range balance(o.owners, len(o.instances)) {
		if owned := o.owners[p] == self; owned && target != self {
			surplus = append(surplus, p)
		} else if !owned && target == self {
			wanted = append(wanted, p)
		}
	}
	if pause = r.grace(now, len(surplus)+len(wanted) > 0); pause <= 0 {
		for _, p := range surplus {
			r.workers[p].stop(nil)
		}
	}
	// An instance with clearly fewer partitions than another is new. It does not wait, because it
	// may be the replacement for which the others leave partitions unowned.
	if counts := countOwned(o.owners, len(o.instances)); pause > 0 && counts[self] >= max(slices.Max(counts)-1, 1) {
		return pause, nil
	}
	free := slices.DeleteFunc(wanted, func(p int) bool { return o.claims[p].Exists() || r.workers[p] != nil })
	for batch := range slices.Chunk(free, claimsPerWrite) {
		if err := r.acquire(ctx, batch); err != nil {
			return 0, err
		}
	}
	return pause, nil
}

// reap stops the workers whose claims are gone, and forgets those that have finished. It returns
// operations that release this instance's claims without a worker. Besides the finished ones, those are
// claims whose write had an unknown outcome, or that a restore has brought back.
func (r *partitionsRun) reap(o ownership) (releases []cluster.Op) {
	for p, w := range r.workers {
		select {
		case <-w.done:
			delete(r.workers, p)
		default:
			if o.claims[p].Value().Str() != r.name || o.claims[p].Created() != w.token {
				w.stop(fmt.Errorf("%w: the partition's claim was deleted", ErrLost))
			}
		}
	}
	for p, claim := range o.claims {
		if claim.Value().Str() == r.name && r.workers[p] == nil && len(releases) < claimsPerWrite {
			releases = append(releases, r.release(p, claim))
		}
	}
	return releases
}

// grace returns what is left of the grace period, or 0 if the instance has nothing to do.
func (r *partitionsRun) grace(now *tree.Tree, unbalanced bool) time.Duration {
	if instances, _ := now.Get(r.instances); instances.Modified() != r.seen {
		r.seen, r.changed = instances.Modified(), time.Now()
	}
	if !unbalanced {
		r.unbalanced = time.Time{}
		return 0
	}
	if r.unbalanced.IsZero() {
		r.unbalanced = time.Now()
	}
	return min(r.cfg.Grace-time.Since(r.changed), (r.cfg.Grace-time.Since(r.unbalanced)/maxGraces)*maxGraces)
}

// reclaim replaces the claims of a resumed lease, so that its partitions stay here and get new tokens. If
// that fails, step releases them.
func (r *partitionsRun) reclaim(ctx context.Context) {
	var own []int
	claims := r.ownershipIn(r.node.Tree(), r.cfg.Count).claims
	for p, claim := range claims {
		if claim.Value().Str() == r.name && claim.Created() > r.entry.token {
			own = append(own, p)
		}
	}
	for batch := range slices.Chunk(own, claimsPerWrite) {
		var releases []cluster.Op
		for _, p := range batch {
			releases = append(releases, r.release(p, claims[p]))
		}
		_ = r.acquire(ctx, batch, releases...)
	}
}

// release returns the operation that deletes the given claim of partition p.
func (r *partitionsRun) release(p int, claim tree.Item) cluster.Op {
	return cluster.Remove(r.claim(p)).If(fence(r.claim(p), claim.Created()))
}

// acquire atomically applies ops and claims free partitions. Then it starts their workers.
func (r *partitionsRun) acquire(ctx context.Context, partitions []int, ops ...cluster.Op) error {
	for _, p := range partitions {
		ops = append(ops, cluster.Insert(r.claim(p), r.name), cluster.KeepWhile(r.claim(p), r.entry.path))
	}
	ops[0] = ops[0].If(r.entry.held())
	result, err := r.node.Apply(ctx, append(ops, cluster.DeleteWhenEmpty(r.owners))...)
	if errors.Is(err, cluster.ErrQuota) {
		r.cfg.Failed(partitions[0], err)
	}
	if err != nil {
		return err
	}
	for _, p := range partitions {
		ctx, stop := context.WithCancelCause(ctx)
		w := &worker{token: result.Revision, stop: stop, done: make(chan struct{})}
		r.workers[p] = w
		r.running.Go(func() {
			defer r.signal()
			defer close(w.done)
			defer stop(nil) // if the function calls runtime.Goexit
			r.own(heldContext{ctx, r.entry}, Partition{p, r.claim(p), w.token})
		})
	}
	return nil
}

// own runs the function for a partition, and returns when ctx is done and the function has returned.
func (r *partitionsRun) own(ctx context.Context, p Partition) {
	active, returned := context.WithCancel(context.Background())
	defer returned()
	r.running.Add(1)
	context.AfterFunc(ctx, func() {
		defer r.running.Done()
		if wait(active, r.cfg.TTL); active.Err() == nil {
			r.cfg.Failed(p.index, fmt.Errorf("the function has not returned %v after its context was canceled", r.cfg.TTL))
		}
	})
	work := func() error {
		if err := r.work(ctx, p); !deleted(r.node, p.claim, p.token) {
			return err
		}
		return nil // the next step stops this worker
	}
	_ = retry(ctx, work, func(err error) { r.cfg.Failed(p.index, err) })
	<-ctx.Done()
}

// nobody stands for no instance in a list of owners.
const nobody = -1

// balance returns the owner that each partition should have. owners has the current ones. Instances
// are numbered from 0 to n-1, newest first, and n is at least 1.
//
// The result has three properties:
//
//  1. The instances' counts differ by at most one.
//  2. No other such assignment takes fewer partitions from their owners.
//  3. It stays the same while the instances carry it out, in any order. Each instance can therefore
//     compute it from its own copy of the tree, and no coordinator is needed.
func balance(owners []int, n int) []int {
	counts, share, extra := countOwned(owners, n), len(owners)/n, len(owners)%n
	// The remainder goes first to instances that can keep a partition for it, and then to the
	// newest, which replace those that have left.
	room := slices.Repeat([]int{share}, n)
	for _, above := range []bool{true, false} {
		for i := 0; i < n && extra > 0; i++ {
			if counts[i] > share == above {
				room[i]++
				extra--
			}
		}
	}
	target := make([]int, len(owners))
	var moving []int
	for p, owner := range owners {
		if owner != nobody && room[owner] > 0 {
			target[p] = owner
			room[owner]--
		} else {
			moving = append(moving, p)
		}
	}
	for i := range room {
		for _, p := range moving[:room[i]] {
			target[p] = i
		}
		moving = moving[room[i]:]
	}
	return target
}

// countOwned returns the number of partitions of each of n instances.
func countOwned(owners []int, n int) []int {
	counts := make([]int, n)
	for _, owner := range owners {
		if owner != nobody {
			counts[owner]++
		}
	}
	return counts
}

// ownership is the state of a Partitions recipe in one tree.
type ownership struct {
	// instances has the entries of the instances, newest first.
	instances []tree.Item
	// claims has the item that records the owner of each partition, or the zero Item. owners has
	// that owner's position in instances. It is nobody for a claim whose deletion is pending, or whose owner is leaving.
	claims []tree.Item
	owners []int
}

// ownershipIn reads the claims, and the instances that use the given count and are not leaving. Only a restore
// can bring back an instance with another count.
func (s *Partitions) ownershipIn(t *tree.Tree, count int) ownership {
	o := ownership{claims: make([]tree.Item, count), owners: slices.Repeat([]int{nobody}, count)}
	instances, _ := t.Get(s.instances)
	for _, entry := range instances.Children() {
		if _, leaving := entry.Child("leaving"); !leaving && countOf(entry) == count {
			o.instances = append(o.instances, entry)
		}
	}
	slices.SortStableFunc(o.instances, func(a, b tree.Item) int { return cmp.Compare(b.Created(), a.Created()) })
	positions := make(map[string]int, len(o.instances))
	for i, entry := range o.instances {
		positions[entry.Key()] = i
	}
	claims, _ := t.Get(s.owners)
	for key, claim := range claims.Children() {
		if p, err := strconv.Atoi(key); err == nil && p >= 0 && p < count {
			o.claims[p] = claim
			if owner, ok := positions[claim.Value().Str()]; ok {
				o.owners[p] = owner
			}
		}
	}
	return o
}

// countOf returns the count that an instance has registered with.
func countOf(entry tree.Item) int {
	count, _ := entry.Child("count")
	return int(min(max(count.Value().Int(), 0), MaxPartitions))
}
