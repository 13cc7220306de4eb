package account

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
	"weak"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

const (
	// checkInterval is the least time between two checks.
	checkInterval = 50 * time.Millisecond
	// A job has had its turn if it has reserved nothing for maxTurn, while another has waited for maxWait.
	// Only a slow client makes a job last that long. See turns for when a turn is longer.
	maxTurn, maxWait = 5 * time.Second, 2 * time.Second
	// shedTime is how long a job that was shed is given to end, before others are shed in its place.
	shedTime = time.Second
	// warnInterval is the least time between two warnings about shed jobs.
	warnInterval = time.Minute
)

// MonitorOptions configures [Account.Run].
type MonitorOptions struct {
	// StateLimit is the size of the state for which the node has memory. A larger state, as after an
	// upgrade or on a small mirror, takes the excess from the capacity.
	StateLimit int64
	// HeapLimit, if not 0, is the size within which the process's live heap should stay.
	HeapLimit int64
	Log       hclog.Logger
}

// monitor is the state of Run.
type monitor struct {
	*Account
	MonitorOptions
	oldTrees oldTrees
	// restore holds the memory that a staged backup will need. staged is that backup's size, and
	// stagedAt is when the size last changed.
	restore  *Job
	staged   uint64
	stagedAt time.Time
	warnedAt time.Time
}

// Run measures the old trees, adjusts the capacity and sheds jobs, until ctx is done. It sleeps
// while nothing changes, unless a growing heap could make it shed a job.
func (a *Account) Run(ctx context.Context, opt MonitorOptions) {
	m := &monitor{Account: a, MonitorOptions: opt, restore: a.Begin()}
	defer m.restore.End()
	for ctx.Err() == nil {
		state, changed, _ := a.states.Observe()
		again := m.check(state)
		if ctxutil.Sleep(ctx, checkInterval); again {
			continue
		}
		select {
		case <-changed:
		case <-a.wake:
		case <-ctx.Done():
		}
	}
}

// check runs one round. It reports whether another is needed even if nothing happens.
func (m *monitor) check(state fsm.State) (again bool) {
	m.resumeHeapWatch(m.HeapLimit)
	restoring := m.expectRestore(state)
	kept, sheddable := m.scanJobs()
	costs, measuring := m.oldTrees.measure(slices.Collect(maps.Keys(kept)), state.Tree)

	m.mu.Lock()
	m.mu.used[Keys] = state.KeyMemory()
	m.mu.ceiling = m.fullCapacity - max(state.Memory()-m.StateLimit, 0)
	m.updateCapacity()
	m.mu.restoring, m.mu.used[OldTrees] = restoring, 0
	for t, cost := range costs {
		m.mu.used[OldTrees] += cost
		costs[t] = cost / int64(kept[t])
	}
	m.released()
	shed := m.shedJobs(costs)
	used, capacity, waiting := m.mu.used, m.mu.capacity, len(m.mu.queue) > 0
	refusing := m.refusedSinceCollection()
	m.mu.Unlock()

	if shed > 0 && time.Since(m.warnedAt) >= warnInterval {
		m.warnedAt = time.Now()
		m.Log.Warn("memory is short; ending requests and watches that clients can repeat", "ended", shed, "used_bytes", used.Total(), "limit", capacity)
	}
	return restoring || measuring || waiting || shed > 0 || used[OldTrees] > 0 || m.HeapLimit > 0 && (sheddable || refusing)
}

// RestoreGrowth is the most memory that one byte of an ordinary backup becomes.
const RestoreGrowth = 32

// expectRestore makes room for a backup while it is being staged, because the restore cannot wait once
// it is committed. It reports whether that is the case. An abandoned backup counts only as its bytes.
func (m *monitor) expectRestore(state fsm.State) bool {
	if staged := state.Staged(); staged != m.staged {
		m.staged, m.stagedAt = staged, time.Now()
	}
	bytes := int64(m.staged)
	expected := bytes > 0 && (time.Since(m.stagedAt) < maxTurn || state.Preparation.Active())
	if expected {
		bytes += min(bytes*RestoreGrowth, m.StateLimit)
	}
	m.restore.Record(Snapshots, bytes)
	return expected
}

// scanJobs returns the number of jobs that keep each tree, and whether a job is worth shedding.
// With a heap limit, any later use of the account causes another round.
func (a *Account) scanJobs() (kept map[*tree.Tree]int, sheddable bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.heap.paused = a.mu.heap.limit > 0
	kept = make(map[*tree.Tree]int)
	for e := a.mu.keepers.Front(); e != nil; {
		j := e.Value.(*Job)
		e = e.Next()
		// Keep uses these two in the opposite order, so either its tree is seen here, or it lists the job again.
		j.listed.Store(false)
		if t := j.kept.Load(); t != nil {
			j.listed.Store(true)
			kept[t]++
		} else {
			a.mu.keepers.Remove(j.keeper)
			j.keeper = nil
		}
	}
	return kept, a.mu.sheddable > 0
}

var errShed = fmt.Errorf("%w: this node is short of memory, and has ended the request; retry it", errs.ErrBusy)

// candidate is a job that can be shed, and the bytes that this would free, in all and of the kind Watches.
type candidate struct {
	*Job
	bytes, watches int64
}

// shedJobs ends the jobs that have had their turn, and then caches and the largest jobs until the rest fits. It
// returns their number without the caches. treeCosts has the cost of each old tree for one of the jobs that keep it.
func (a *Account) shedJobs(treeCosts map[*tree.Tree]int64) (shed int) {
	// The margin spares jobs a brief overlap, such as that of a watch's evaluation and its result.
	excess := a.load() - a.mu.capacity - a.mu.capacity/8
	starving := slices.ContainsFunc(a.mu.queue, func(w *waiter) bool { return time.Since(w.since) >= maxWait })
	if starving {
		a.mu.turns.noteStarving()
	}
	if excess <= 0 && !starving {
		return 0
	}
	waiting := make(map[*Job]bool, len(a.mu.queue))
	for _, w := range a.mu.queue {
		waiting[w.job] = true
	}
	end := func(c candidate) {
		c.shed(errShed)
		c.shed, c.shedAt = nil, time.Now()
		a.countSheddable(c.Job)
		if excess -= c.bytes; !c.cache {
			a.mu.shed++
			shed++
		}
	}
	var caches, candidates []candidate
	var overdue []*Job
	for e := a.mu.jobs.Front(); e != nil; e = e.Next() {
		j := e.Value.(*Job)
		c := candidate{j, j.held.Total() + treeCosts[j.kept.Load()], j.held[Watches]}
		if a.mu.capacity < a.mu.ceiling {
			c.bytes, c.watches = c.bytes-j.promised, c.watches-j.promised // the heap sets the capacity, which would fall by as much
		}
		switch {
		case time.Since(j.shedAt) < shedTime:
			excess -= c.bytes
		case j.shed != nil && starving && !waiting[j] && j.reserved() > SmallJob && time.Since(j.reservedAt) >= a.mu.turns.length():
			overdue = append(overdue, j)
			end(c)
		case j == a.mu.overdrawn && !a.mu.restoring:
			excess -= j.reserved()
		case j.shed != nil && c.bytes > SmallJob && j.cache:
			caches = append(caches, c)
		case j.shed != nil && c.bytes > SmallJob:
			candidates = append(candidates, c)
		}
	}
	for _, j := range overdue {
		a.mu.turns.noteShed(j.reservedAt)
	}
	// Watches go last, because all subscribers of one would come back at once.
	for _, group := range [...][]candidate{caches, candidates} {
		slices.SortStableFunc(group, func(x, y candidate) int {
			return cmp.Or(cmp.Compare(y.bytes-y.watches, x.bytes-x.watches), cmp.Compare(y.bytes, x.bytes))
		})
		for _, c := range group {
			if excess > 0 {
				end(c)
			}
		}
	}
	return shed
}

// oldTrees measures what kept trees cost. Each is charged for what the next newer one does not
// share, so that memory common to several counts once.
type oldTrees struct {
	// known has the trees of the last round. It must not keep them alive.
	known map[weak.Pointer[tree.Tree]]treeCost
	// next is the earliest time for more measurements, which may take a tenth of one CPU.
	next time.Time
}

// treeCost is the memory of a tree that another, the successor, does not share.
type treeCost struct {
	successor weak.Pointer[tree.Tree]
	bytes     int64
}

// measure returns the cost of each kept tree, and whether some are yet to be measured. It skips
// a tree in the first round, after which most readers have finished.
func (o *oldTrees) measure(kept []*tree.Tree, current *tree.Tree) (costs map[*tree.Tree]int64, pending bool) {
	slices.SortFunc(kept, func(a, b *tree.Tree) int { return cmp.Compare(b.Revision(), a.Revision()) })
	began, before, successor := time.Now(), o.known, current
	costs, o.known = make(map[*tree.Tree]int64), make(map[weak.Pointer[tree.Tree]]treeCost)
	for _, t := range kept {
		cost, seen := before[weak.Make(t)]
		switch {
		case t.Revision() >= current.Revision() || cost.successor == weak.Make(successor):
		case !seen || began.Before(o.next):
			pending = true
		default:
			cost = treeCost{weak.Make(successor), tree.Internals.MemoryNotIn(t, successor)}
		}
		if o.known[weak.Make(t)] = cost; cost.bytes > 0 {
			costs[t], successor = cost.bytes, t
		}
	}
	if !began.Before(o.next) {
		o.next = began.Add(10 * time.Since(began))
	}
	return costs, pending
}
