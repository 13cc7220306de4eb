package recipes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/jepsen-like/internal/sim/leases"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Locks is the workload of the recipes that return a recipe.Held. Some holders write briefly, some
// for longer than a lease, and some stall like a paused process and then write as if nothing had
// happened. An operator breaks some holds.
type Locks struct {
	ownership.Checker
	// ways lists for each lock how it can be taken. There are few locks, so that some clients always
	// wait. All these ways block, and the first admits the most holders.
	ways [][]way
	// tries has the way that does not wait, for the locks that have one.
	tries map[int]way
}

// way is one way to take a lock. shares is as in ownership.Hold.
type way struct {
	shares int
	take   func(ctx context.Context, by recipe.Node, path tree.Path) (*recipe.Held, error)
}

// taking returns the way that creates a recipe and calls one of its methods.
func taking[R any](shares int, create func(recipe.Node, tree.Path, time.Duration) (R, error), take func(R, context.Context) (*recipe.Held, error)) way {
	return way{shares, func(ctx context.Context, by recipe.Node, path tree.Path) (*recipe.Held, error) {
		r, err := create(by, path, ownership.TTL)
		if err != nil {
			return nil, err
		}
		return take(r, ctx)
	}}
}

// NewMutexes returns the workload of recipe.Mutex, and of recipe.Election used as one.
func NewMutexes() *Locks {
	lock := taking(0, recipe.NewMutex, (*recipe.Mutex).Lock)
	mutex, try := []way{lock}, taking(0, recipe.NewMutex, (*recipe.Mutex).TryLock)
	election := []way{taking(0, recipe.NewElection, func(e *recipe.Election, ctx context.Context) (*recipe.Held, error) {
		leadership, err := e.Campaign(ctx, true)
		if err != nil {
			return nil, err
		}
		return leadership.Held, nil
	})}
	return &Locks{ways: [][]way{election, election, mutex, mutex, mutex}, tries: map[int]way{2: try, 3: try, 4: try}}
}

// NewSemaphores returns the workload of recipe.Semaphore.
func NewSemaphores() *Locks {
	l := new(Locks)
	for _, permits := range []int{2, 3} {
		create := func(by recipe.Node, path tree.Path, ttl time.Duration) (*recipe.Semaphore, error) {
			return recipe.NewSemaphore(by, path, permits, ttl)
		}
		l.ways = append(l.ways, []way{taking(permits, create, (*recipe.Semaphore).Acquire)})
	}
	return l
}

// NewRWMutexes returns the workload of recipe.RWMutex.
func NewRWMutexes() *Locks {
	read := taking(math.MaxInt, recipe.NewRWMutex, (*recipe.RWMutex).RLock)
	both := []way{read, taking(0, recipe.NewRWMutex, (*recipe.RWMutex).Lock)}
	return &Locks{ways: [][]way{both, both}}
}

func lockPath(lock int) tree.Path { return tree.Path{"locks", fmt.Sprint("l", lock)} }

// lockHold is a hold that its owner releases.
type lockHold struct {
	*ownership.Hold
	held *recipe.Held
	node *blinded
}

// take takes a lock and records the grant.
func (l *Locks) take(ctx context.Context, c *world.Client, n world.Node, by recipe.Node, lock int, w way) (lockHold, error) {
	blind := &blinded{Node: by, sight: make(chan struct{})}
	held, err := w.take(ctx, blind, lockPath(lock))
	blind.holds.Store(true)
	if err != nil {
		return lockHold{}, err
	}
	h := &ownership.Hold{Resource: fmt.Sprint("lock ", lock), Shares: w.shares, Token: held.Token(), Condition: held.Condition(), Ctx: held.Context()}
	return lockHold{l.Grant(c, n, h), held, blind}, nil
}

// Step implements world.Workload.
func (l *Locks) Step(c *world.Client, n world.Node) {
	lock := c.Pick("lock", len(l.ways))
	gate := &gate{Node: n.Recipes()}
	ctx, cancel := c.Timeout()
	defer cancel()
	protected := n.Status().Level >= uint64(protocol.ProtectLevel)
	h, err := l.take(ctx, c, n, gate, lock, l.chooseWay(c, lock))
	if err != nil {
		if !world.Expected(err) && !errors.Is(err, recipe.ErrLocked) {
			c.Find("acquiring a lock failed unexpectedly: %v", err)
		}
		return
	}
	if protected && h.Token%8 == 0 {
		h.overwrite(c, n, lock)
	}
	switch c.Choose("hold", 4, 1, 1, 4) {
	case 0:
		l.pause(c, n, gate, h.Hold)
	case 1:
		l.work(c, n, h.Hold, ownership.TTL+time.Duration(c.Random.IntN(1000))*time.Millisecond)
	case 2:
		l.breakHold(c, n, lock, h)
	default:
		l.work(c, n, h.Hold, time.Duration(c.Random.IntN(100))*time.Millisecond)
	}
	ctx, cancel = c.Timeout()
	defer cancel()
	h.unlock(ctx, c)
}

func (l *Locks) chooseWay(c *world.Client, lock int) way {
	ways := l.ways[lock]
	if try, ok := l.tries[lock]; ok {
		return []way{ways[0], try}[c.Choose("try", 3, 1)]
	}
	return ways[c.Pick("way", len(ways))]
}

// work writes for a while, as long as the lock is held.
func (l *Locks) work(c *world.Client, n world.Node, h *ownership.Hold, lasts time.Duration) {
	for end := c.Clock() + lasts; c.Clock() < end && !h.Ended(); {
		l.Try(c, n, h)
		time.Sleep(time.Duration(c.Random.IntN(1 + int(lasts)/3)))
	}
}

// pauseMax is the longest stall. A stall ends earlier if the lock passes to other clients.
const pauseMax = 2500 * time.Millisecond

// pause stalls until other clients have the lock, and then writes without checking the lock's
// context.
func (l *Locks) pause(c *world.Client, n world.Node, gate *gate, h *ownership.Hold) {
	gate.close()
	for end := c.Clock() + pauseMax; c.Clock() < end && !h.Gone.Load(); {
		time.Sleep(time.Duration(1+c.Random.IntN(50)) * time.Millisecond)
	}
	l.Try(c, n, h)
	gate.open()
}

// overwrite makes a fenced put of the item that contains the lock, which must not succeed.
func (h lockHold) overwrite(c *world.Client, n world.Node, lock int) {
	ctx, cancel := c.Timeout()
	defer cancel()
	_, err := n.Apply(ctx, cluster.Put(lockPath(lock)[:1], map[string]any{}).If(h.Condition))
	if err == nil {
		c.Violate("a put does not overwrite a held lock", "%s was held by %v, and a put of its parent succeeded; want ErrWrongKind", h.Resource, h)
	}
}

// unlock releases the lock. A lock that is held at the call cannot be lost within the lease's
// safety margin. It may be lost later if the write is slow.
func (h lockHold) unlock(ctx context.Context, c *world.Client) {
	held, called := !h.Ended() && !h.Broken.Load(), c.Clock()
	err := h.held.Unlock(ctx)
	lost := errors.Is(err, recipe.ErrLost)
	switch {
	case !h.Ended():
		c.Violate("Unlock cancels the lock's context", "that of %s (%v) is still active; want it done", h.Resource, h)
	case lost && held && c.Clock() < called+ownership.TTL/5:
		c.Violate("a lease outlasts its holder's deadline", "%s was held by %v when Unlock was called, which returned %v; want nil", h.Resource, h, err)
	case err == nil || lost:
		h.Gone.Store(true)
	case !world.Expected(err):
		c.Find("an unlock failed unexpectedly: %v", err)
	}
}

// ReadBack waits until all leases must have expired, checks that the wait queues are empty, and
// then that a lock makes progress on the node.
func (l *Locks) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	time.Sleep(2 * ownership.TTL)
	state := l.ReadEnd(ctx, c, n)
	if state == nil {
		return
	}
	for lock := range l.ways {
		if item, exists := state.Get(lockPath(lock)); exists {
			c.Violate("an unused lock leaves no items", "lock %d has %v; want nothing", lock, item.Value())
		}
	}
	lock := c.Random.IntN(len(l.ways))
	if err := errors.Join(l.takeOver(ctx, c, n, lock), l.handOver(c, n, lock)); err != nil {
		c.Violate(ownership.LocksProgress, "node %s cannot acquire lock %d: %v; want a grant", c.Home, lock, err)
	}
	l.ReadEnd(ctx, c, n)
}

// takeOver fills a lock with holders, which keep it for longer than a lease. They then stall, and
// another client must get the lock when their leases expire.
func (l *Locks) takeOver(ctx context.Context, c *world.Client, n world.Node, lock int) error {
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
	time.Sleep(3 * ownership.TTL / 2)
	for _, h := range first {
		if !l.Write(ctx, c, n, h.Hold) {
			c.Violate(ownership.LocksProgress, "%v cannot write under lock %d: %v; want it still held", h, lock, context.Cause(h.Ctx))
		}
	}
	gate.close()
	defer gate.open()
	stalled := c.Clock()
	second, err := l.take(ctx, c, n, n.Recipes(), lock, ways[min(1, len(ways)-1)])
	if err != nil {
		return err
	}
	if took, least, most := second.At-stalled, ownership.TTL/2, ownership.TTL+leases.LateMax; took < least || took > most {
		c.Violate("a stalled holder loses its lock after the TTL", "lock %d passed to %v after %v; want %v to %v", lock, second, took, least, most)
	}
	time.Sleep(ownership.TTL / 2) // until the last of the leases has expired
	first[0].Gone.Store(true)
	l.Write(ctx, c, n, first[0].Hold)
	l.Write(ctx, c, n, second.Hold)
	second.unlock(ctx, c)
	return nil
}

// handOver requires that releases wake the waiters: all must be served before any lease can expire.
func (l *Locks) handOver(c *world.Client, n world.Node, lock int) error {
	ctx, cancel := context.WithTimeout(context.Background(), ownership.TTL)
	defer cancel()
	var waiters sync.WaitGroup
	problems := make([]error, 6)
	for i := range problems {
		w := l.ways[lock][c.Random.IntN(len(l.ways[lock]))]
		waiters.Go(func() {
			h, err := l.take(ctx, c, n, n.Recipes(), lock, w)
			if problems[i] = err; err == nil {
				l.Write(ctx, c, n, h.Hold)
				h.unlock(ctx, c)
			}
		})
	}
	waiters.Wait()
	return errors.Join(problems...)
}

// Check implements world.Workload.
func (l *Locks) Check() (findings []string, done int) {
	findings, done = l.Checker.Check()
	if made, rejected := l.Count(); l.End != nil && (made < 15 || rejected < 3) {
		findings = append(findings, fmt.Sprintf("inconclusive: only %d fenced writes were applied, and %d late ones were rejected", made, rejected))
	}
	return findings, done
}
