package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

func TestLocksHaveOneHolder(t *testing.T) {
	tier.Slow(t)
	holds(t, "locks")
}

// lockTTL is the shortest TTL allowed.
const lockTTL = recipe.MinTTL

// locks is the workload of the recipes that return a recipe.Held. Some holders write briefly, some
// for longer than a lease, and some stall like a paused process and then write as if nothing had
// happened. An operator breaks some holds.
type locks struct {
	owners
	// ways lists for each lock how it can be taken. There are few locks, so that some clients always
	// wait. The first way blocks, and admits the most holders.
	ways [][]way
}

// way is one way to take a lock. shares is as in hold.
type way struct {
	shares int
	take   func(ctx context.Context, by recipe.Node, path tree.Path) (*recipe.Held, error)
}

// taking returns the way that creates a recipe and calls one of its methods.
func taking[R any](shares int, create func(recipe.Node, tree.Path, time.Duration) (R, error), take func(R, context.Context) (*recipe.Held, error)) way {
	return way{shares, func(ctx context.Context, by recipe.Node, path tree.Path) (*recipe.Held, error) {
		r, err := create(by, path, lockTTL)
		if err != nil {
			return nil, err
		}
		return take(r, ctx)
	}}
}

// newMutexes returns the workload of recipe.Mutex, and of recipe.Election used as one.
func newMutexes() *locks {
	lock := taking(0, recipe.NewMutex, (*recipe.Mutex).Lock)
	mutex := []way{lock, lock, lock, taking(0, recipe.NewMutex, (*recipe.Mutex).TryLock)}
	election := []way{taking(0, recipe.NewElection, func(e *recipe.Election, ctx context.Context) (*recipe.Held, error) {
		leadership, err := e.Campaign(ctx, true)
		if err != nil {
			return nil, err
		}
		return leadership.Held, nil
	})}
	return &locks{ways: [][]way{election, election, mutex, mutex, mutex}}
}

func newSemaphores() *locks {
	l := new(locks)
	for _, permits := range []int{2, 3} {
		create := func(by recipe.Node, path tree.Path, ttl time.Duration) (*recipe.Semaphore, error) {
			return recipe.NewSemaphore(by, path, permits, ttl)
		}
		l.ways = append(l.ways, []way{taking(permits, create, (*recipe.Semaphore).Acquire)})
	}
	return l
}

func newRWMutexes() *locks {
	read := taking(math.MaxInt, recipe.NewRWMutex, (*recipe.RWMutex).RLock)
	both := []way{read, taking(0, recipe.NewRWMutex, (*recipe.RWMutex).Lock)}
	return &locks{ways: [][]way{both, both}}
}

func lockPath(lock int) tree.Path { return tree.Path{"locks", fmt.Sprint("l", lock)} }

// lockHold is a hold that its owner releases.
type lockHold struct {
	*hold
	held *recipe.Held
	node *blinded
}

// take takes a lock and records the grant.
func (l *locks) take(ctx context.Context, c *client, n node, by recipe.Node, lock int, w way) (lockHold, error) {
	blind := &blinded{Node: by, sight: make(chan struct{})}
	held, err := w.take(ctx, blind, lockPath(lock))
	blind.holds.Store(true)
	if err != nil {
		return lockHold{}, err
	}
	h := &hold{resource: fmt.Sprint("lock ", lock), shares: w.shares, token: held.Token(), condition: held.Condition(), ctx: held.Context()}
	return lockHold{l.grant(c, n, h), held, blind}, nil
}

func (l *locks) step(c *client, n node) {
	lock := c.random.IntN(len(l.ways))
	gate := &gate{Node: n.Recipes()}
	ctx, cancel := c.timeout()
	defer cancel()
	h, err := l.take(ctx, c, n, gate, lock, l.ways[lock][c.random.IntN(len(l.ways[lock]))])
	if err != nil {
		if !expected(err) && !errors.Is(err, recipe.ErrLocked) {
			c.find("acquiring a lock failed unexpectedly: %v", err)
		}
		return
	}
	switch c.random.IntN(10) {
	case 0, 1, 2, 3:
		l.pause(c, n, gate, h.hold)
	case 4:
		l.work(c, n, h.hold, lockTTL+time.Duration(c.random.IntN(1000))*time.Millisecond)
	case 5:
		l.breakHold(c, n, lock, h)
	default:
		l.work(c, n, h.hold, time.Duration(c.random.IntN(100))*time.Millisecond)
	}
	ctx, cancel = c.timeout()
	defer cancel()
	h.unlock(ctx, c)
}

// work writes for a while, as long as the lock is held.
func (l *locks) work(c *client, n node, h *hold, lasts time.Duration) {
	for end := c.clock() + lasts; c.clock() < end && !h.ended(); {
		l.try(c, n, h)
		time.Sleep(time.Duration(c.random.IntN(1 + int(lasts)/3)))
	}
}

// pauseMax is the longest stall. A stall ends earlier if the lock passes to other clients.
const pauseMax = 2500 * time.Millisecond

// pause stalls until other clients have the lock, and then writes without checking the lock's
// context.
func (l *locks) pause(c *client, n node, gate *gate, h *hold) {
	gate.close()
	for end := c.clock() + pauseMax; c.clock() < end && !h.gone.Load(); {
		time.Sleep(time.Duration(1+c.random.IntN(50)) * time.Millisecond)
	}
	l.try(c, n, h)
	gate.open()
}

// unlock releases the lock. A lock that is held at the call cannot be lost within the lease's
// safety margin. It may be lost later if the write is slow.
func (h lockHold) unlock(ctx context.Context, c *client) {
	held, called := !h.ended() && !h.broken.Load(), c.clock()
	err := h.held.Unlock(ctx)
	lost := errors.Is(err, recipe.ErrLost)
	switch {
	case !h.ended():
		c.violate("Unlock cancels the lock's context", "that of %s (%v) is still active; want it done", h.resource, h)
	case lost && held && c.clock() < called+lockTTL/5:
		c.violate("a lease outlasts its holder's deadline", "%s was held by %v when Unlock was called, which returned %v; want nil", h.resource, h, err)
	case err == nil || lost:
		h.gone.Store(true)
	case !expected(err):
		c.find("an unlock failed unexpectedly: %v", err)
	}
}

// locksProgress is the guarantee that readBack checks.
const locksProgress = "without faults, a free lock is granted and a held one is kept"

// readBack waits until all leases must have expired, checks that the wait queues are empty, and
// then that a lock makes progress on the node.
func (l *locks) readBack(c *client, n node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	time.Sleep(2 * lockTTL)
	state := l.readEnd(ctx, c, n)
	if state == nil {
		return
	}
	for lock := range l.ways {
		if item, exists := state.Get(lockPath(lock)); exists {
			c.violate("an unused lock leaves no items", "lock %d has %v; want nothing", lock, item.Value())
		}
	}
	lock := c.random.IntN(len(l.ways))
	if err := errors.Join(l.takeOver(ctx, c, n, lock), l.handOver(c, n, lock)); err != nil {
		c.violate(locksProgress, "node %s cannot acquire lock %d: %v; want a grant", c.home, lock, err)
	}
	l.readEnd(ctx, c, n)
}

// takeOver fills a lock with holders, which keep it for longer than a lease. They then stall, and
// another client must get the lock when their leases expire.
func (l *locks) takeOver(ctx context.Context, c *client, n node, lock int) error {
	ways, gate := l.ways[lock], &gate{Node: n.Recipes()}
	var first []lockHold
	defer func() {
		for _, h := range first {
			h.unlock(ctx, c)
		}
	}()
	for range min(max(ways[0].shares, 1), 3) {
		h, err := l.take(ctx, c, n, gate, lock, ways[0])
		if err != nil {
			return err
		}
		first = append(first, h)
	}
	time.Sleep(3 * lockTTL / 2)
	for _, h := range first {
		if !l.write(ctx, c, n, h.hold) {
			c.violate(locksProgress, "%v cannot write under lock %d: %v; want it still held", h, lock, context.Cause(h.ctx))
		}
	}
	gate.close()
	defer gate.open()
	stalled := c.clock()
	second, err := l.take(ctx, c, n, n.Recipes(), lock, ways[min(1, len(ways)-1)])
	if err != nil {
		return err
	}
	if took, least, most := second.at-stalled, lockTTL/2, lockTTL+lateMax; took < least || took > most {
		c.violate("a stalled holder loses its lock after the TTL", "lock %d passed to %v after %v; want %v to %v", lock, second, took, least, most)
	}
	time.Sleep(lockTTL / 2) // until the last of the leases has expired
	first[0].gone.Store(true)
	l.write(ctx, c, n, first[0].hold)
	l.write(ctx, c, n, second.hold)
	second.unlock(ctx, c)
	return nil
}

// handOver requires that releases wake the waiters: all must be served before any lease can expire.
func (l *locks) handOver(c *client, n node, lock int) error {
	ctx, cancel := context.WithTimeout(context.Background(), lockTTL)
	defer cancel()
	var waiters sync.WaitGroup
	problems := make([]error, 6)
	for i := range problems {
		w := l.ways[lock][c.random.IntN(min(2, len(l.ways[lock])))]
		waiters.Go(func() {
			h, err := l.take(ctx, c, n, n.Recipes(), lock, w)
			if problems[i] = err; err == nil {
				l.write(ctx, c, n, h.hold)
				h.unlock(ctx, c)
			}
		})
	}
	waiters.Wait()
	return errors.Join(problems...)
}

func (l *locks) check() (findings []string, done int) {
	findings, done = l.owners.check()
	if made, rejected := l.count(); l.end != nil && (made < 15 || rejected < 3) {
		findings = append(findings, fmt.Sprintf("inconclusive: only %d fenced writes were applied, and %d late ones were rejected", made, rejected))
	}
	return findings, done
}
