package callers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
)

type acquire = func(context.Context) (*recipe.Held, error)

func (f *fixture) mutex() *recipe.Mutex { return scenarios.Must(recipe.NewMutex(f.node, f.path, 0)) }

func TestConcurrentCallersHoldALockInTurn(t *testing.T) {
	type lock struct {
		holders int
		open    func(f *fixture) acquire
	}
	forEach(t, map[string]lock{
		"Mutex.Lock":        {1, func(f *fixture) acquire { return f.mutex().Lock }},
		"RWMutex.Lock":      {1, func(f *fixture) acquire { return scenarios.Must(recipe.NewRWMutex(f.node, f.path, 0)).Lock }},
		"Semaphore.Acquire": {2, func(f *fixture) acquire { return scenarios.Must(recipe.NewSemaphore(f.node, f.path, 2, 0)).Acquire }},
	}, func(f *fixture, l lock) {
		handles := []acquire{l.open(f), l.open(f)}
		var section occupancy
		var token atomic.Uint64
		repeatedly(func(caller int) {
			held, err := handles[caller%2](f.ctx)
			if !f.ok(err) {
				return
			}
			if previous := token.Swap(held.Token()); l.holders == 1 && previous >= held.Token() {
				f.errorf("token %d follows %d", held.Token(), previous)
			}
			section.visit(f, l.holders)
			fenced := cluster.Add(f.tally(), 1).If(held.Condition())
			f.ok(f.apply(fenced))
			f.ok(held.Unlock(f.ctx))
			if err := f.apply(fenced); !errors.Is(err, recipe.ErrLost) {
				f.errorf("a former holder's write returned %v, want ErrLost", err)
			}
		})
		if item, exists := f.node.Tree().Get(f.path); exists {
			f.errorf("the unused lock has left %v", item.Value())
		}
	})
}

func TestOneOfConcurrentTryLocksWins(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		for range rounds {
			var held [callers]*recipe.Held
			won := f.winners(recipe.ErrLocked, func(caller int) (err error) {
				held[caller], err = f.mutex().TryLock(f.ctx)
				return err
			})
			f.equal("holders", len(won), 1)
			for _, caller := range won {
				f.ok(held[caller].Unlock(f.ctx))
			}
		}
	})
}

func TestConcurrentReadersExcludeWriters(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		lock := scenarios.Must(recipe.NewRWMutex(f.node, f.path, 0))
		var model sync.RWMutex
		repeatedly(func(caller int) {
			take, enter, leave := lock.RLock, model.TryRLock, model.RUnlock
			if caller%3 == 0 {
				take, enter, leave = lock.Lock, model.TryLock, model.Unlock
			}
			held := scenarios.Must(take(f.ctx))
			if enter() {
				time.Sleep(20 * latency)
				leave()
			} else {
				f.errorf("a writer overlaps with another holder")
			}
			f.ok(held.Unlock(f.ctx))
		})
	})
}

func TestConcurrentCandidatesLeadInTurn(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		election := scenarios.Must(recipe.NewElection(f.node, f.path, 0))
		var section occupancy
		lead := func(_ context.Context, token uint64) error {
			section.visit(f, 1)
			return f.apply(cluster.Add(f.tally(), 1).If(election.Condition(token)))
		}
		together(func(caller int) {
			leadership := scenarios.Must(election.Campaign(f.ctx, caller))
			f.ok(lead(f.ctx, leadership.Token()))
			f.ok(leadership.Resign(f.ctx))
		})
		together(func(caller int) { f.ok(election.RunWhileLeader(f.ctx, caller, lead)) })
		f.equal("fenced writes", f.stored(f.tally()), 2*callers)
	})
}

func TestBarrierReleasesConcurrentCallersInWholeGroups(t *testing.T) {
	const parties = callers - 2
	onEachRole(t, func(f *fixture) {
		barrier := scenarios.Must(recipe.NewBarrier(f.node, f.path, parties, 0))
		for range rounds {
			ctx := testcluster.Within(f.t, time.Second)
			f.equal("released callers", len(f.winners(context.DeadlineExceeded, func(int) error { return barrier.Wait(ctx) })), parties)
		}
	})
}
