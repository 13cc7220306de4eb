package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

func TestLocksHaveOneHolder(t *testing.T) {
	tier.Slow(t)
	holds(t, "locks")
}

const (
	// locksInUse is small, so that some clients always wait.
	locksInUse = 5
	// elections is how many of the locks are taken by a campaign. The same rules hold for an
	// election's leader.
	elections = 2
	// lockTTL is the shortest TTL allowed.
	lockTTL = recipe.MinTTL
)

// locks is the workload of recipe.Mutex. Some holders write briefly, some for longer than a lease,
// and some stall like a paused process and then write as if nothing had happened.
type locks struct {
	mu sync.Mutex
	// holds are each lock's grants, in order.
	holds  [locksInUse][]*hold
	writes []*guarded
	// end is the final tree.
	end *tree.Tree
}

// hold is one grant of a lock.
type hold struct {
	*recipe.Held
	lock int
	by   int
	at   time.Duration
	// revision is the holder's revision at the grant, at which the previous grant is gone.
	revision uint64
}

// guarded is one fenced write.
type guarded struct {
	number int
	hold   *hold
	result result
	// revision is the revision in the response.
	revision uint64
	// late is set if another client had been granted the lock when the write was invoked.
	late bool
}

func lockPath(lock int) tree.Path { return tree.Path{"locks", fmt.Sprint("l", lock)} }

func (w *guarded) path() tree.Path { return tree.Path{"guarded", fmt.Sprint(w.number)} }

// String returns the hold as text, such as "token 7 of client 3 at 1.2s".
func (h *hold) String() string {
	return fmt.Sprintf("token %d of client %d at %v", h.Token(), h.by, h.at)
}

func (l *locks) step(c *client, n node) {
	lock := c.random.IntN(locksInUse)
	gate := &gate{Node: n.Recipes()}
	mutex, err := recipe.NewMutex(gate, lockPath(lock), lockTTL)
	if err != nil {
		c.find("creating a mutex: %v", err)
		return
	}
	take := mutex.Lock
	if tries := c.random.IntN(4) == 0; lock < elections {
		take = func(ctx context.Context) (*recipe.Held, error) { return campaign(ctx, c, gate, lock) }
	} else if tries {
		take = mutex.TryLock
	}
	ctx, cancel := c.timeout()
	defer cancel()
	held, err := take(ctx)
	if err != nil {
		if !expected(err) && !errors.Is(err, recipe.ErrLocked) {
			c.find("acquiring a lock failed unexpectedly: %v", err)
		}
		return
	}
	l.use(c, n, gate, l.granted(c, n, lock, held))
}

// campaign waits until the client is elected.
func campaign(ctx context.Context, c *client, by recipe.Node, lock int) (*recipe.Held, error) {
	election, err := recipe.NewElection(by, lockPath(lock), lockTTL)
	if err != nil {
		return nil, err
	}
	leadership, err := election.Campaign(ctx, c.process)
	if err != nil {
		return nil, err
	}
	return leadership.Held, nil
}

// use works under a lock and releases it.
func (l *locks) use(c *client, n node, gate *gate, h *hold) {
	switch c.random.IntN(10) {
	case 0, 1, 2, 3:
		l.pause(c, n, gate, h)
	case 4:
		l.work(c, n, h, lockTTL+time.Duration(c.random.IntN(1000))*time.Millisecond)
	default:
		l.work(c, n, h, time.Duration(c.random.IntN(100))*time.Millisecond)
	}
	l.unlock(c, h)
}

// granted records a grant, and checks that all previous holders know that they lost the lock.
func (l *locks) granted(c *client, n node, lock int, held *recipe.Held) *hold {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &hold{held, lock, c.process, c.clock(), n.Tree().Revision()}
	for _, before := range l.holds[lock] {
		if !before.ended() {
			c.find("lock %d has two holders: %v, and %v", lock, before, h)
		}
	}
	l.holds[lock] = append(l.holds[lock], h)
	return h
}

// ended reports whether the holder was notified that it lost the lock.
func (h *hold) ended() bool {
	select {
	case <-h.Context().Done():
		return true
	default:
		return false
	}
}

// work writes for a while, as long as the lock is held.
func (l *locks) work(c *client, n node, h *hold, lasts time.Duration) {
	for end := c.clock() + lasts; c.clock() < end && !h.ended(); {
		l.try(c, n, h)
		time.Sleep(time.Duration(c.random.IntN(1 + int(lasts)/3)))
	}
}

// pauseMax is the longest stall. A stall ends earlier if another client gets the lock.
const pauseMax = 4 * time.Second

// pause stalls until another client has the lock, and then writes without checking the lock's
// context.
func (l *locks) pause(c *client, n node, gate *gate, h *hold) {
	gate.close()
	for end := c.clock() + pauseMax; c.clock() < end && !l.superseded(h); {
		time.Sleep(time.Duration(1+c.random.IntN(50)) * time.Millisecond)
	}
	l.try(c, n, h)
	gate.open()
}

// superseded reports whether another client has been granted the lock since.
func (l *locks) superseded(h *hold) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.holds[h.lock]
	return all[len(all)-1] != h
}

// try sends a fenced write with a random timeout.
func (l *locks) try(c *client, n node, h *hold) {
	ctx, cancel := c.timeout()
	defer cancel()
	l.write(ctx, c, n, h)
}

func (l *locks) write(ctx context.Context, c *client, n node, h *hold) {
	w := l.begin(h)
	got, err := n.Apply(ctx, n.Guard(cluster.Insert(w.path(), int64(h.Token())), h.Held))
	w.result, w.revision = resultOf(err), got.Revision
	switch {
	case (w.result == missing || w.result == conflict) && !h.ended():
		c.find("lock %d is held, but a write under it was rejected: %v, at %v", h.lock, h, c.clock())
	case w.result == exists, w.result == notApplied && !expected(err):
		c.find("a fenced write failed unexpectedly: %v", err)
	}
}

func (l *locks) begin(h *hold) *guarded {
	late := l.superseded(h)
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &guarded{number: len(l.writes), hold: h, late: late}
	l.writes = append(l.writes, w)
	return w
}

// unlock releases the lock. A lock that is held at the call cannot be lost within the lease's
// safety margin. It may be lost later if the write is slow.
func (l *locks) unlock(c *client, h *hold) {
	held, called := !h.ended(), c.clock()
	ctx, cancel := c.timeout()
	defer cancel()
	err := h.Unlock(ctx)
	lost := errors.Is(err, recipe.ErrLost)
	if lost && held && c.clock() < called+lockTTL/5 {
		c.find("lock %d was held when Unlock was called, but was reported as lost: %v: %v", h.lock, h, err)
	}
	if err != nil && !lost && !expected(err) {
		c.find("an unlock failed unexpectedly: %v", err)
	}
}

// readBack stalls a holder on the node, waits until all leases must have expired, and checks that
// the wait queues are empty.
func (l *locks) readBack(c *client, n node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	l.takeOver(ctx, c, n)
	time.Sleep(2 * lockTTL)
	state, err := n.Read(ctx)
	if err != nil {
		c.find("node %s serves no read after the faults were healed: %v", c.home, err)
		return
	}
	for lock := range locksInUse {
		if line, _ := state.Get(lockPath(lock)); line.Len() > 0 {
			c.find("%d entries remain in the wait queue of lock %d, want none", line.Len(), lock)
		}
	}
	l.end = state
}

// takeOver acquires a lock twice. The first holder stays paused, and cannot renew its lease, until
// the second has the lock.
func (l *locks) takeOver(ctx context.Context, c *client, n node) {
	gate := &gate{Node: n.Recipes()}
	lock, called := c.random.IntN(locksInUse), c.clock()
	first, err := l.take(ctx, c, n, gate, lock)
	if err != nil {
		return
	}
	gate.close()
	defer gate.open()
	second, err := l.take(ctx, c, n, n.Recipes(), lock)
	if err != nil {
		return
	}
	if least, most := called+lockTTL, first.at+lockTTL+lateMax; second.at < least || second.at > most {
		c.find("lock %d was granted to %v and then to %v, want the second grant between %v and %v", lock, first, second, least, most)
	}
	l.write(ctx, c, n, first)
	l.write(ctx, c, n, second)
	l.unlock(c, second)
}

// take acquires a lock after healing.
func (l *locks) take(ctx context.Context, c *client, n node, by recipe.Node, lock int) (*hold, error) {
	mutex, err := recipe.NewMutex(by, lockPath(lock), lockTTL)
	if err != nil {
		return nil, err
	}
	held, err := mutex.Lock(ctx)
	if err != nil {
		c.find("node %s cannot acquire lock %d after the faults were healed: %v", c.home, lock, err)
		return nil, err
	}
	return l.granted(c, n, lock, held), nil
}

// gate is a node as a pausable process sees it. Writes sent during a pause are held until it ends.
type gate struct {
	recipe.Node
	mu sync.Mutex
	// closed is closed at the end of a pause. It is nil without one.
	closed chan struct{}
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = make(chan struct{})
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.closed)
	g.closed = nil
}

func (g *gate) pass() {
	g.mu.Lock()
	closed := g.closed
	g.mu.Unlock()
	if closed != nil {
		<-closed
	}
}

// Apply sends the write after the pause. Its context may have expired meanwhile.
func (g *gate) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	g.pass()
	return g.Node.Apply(ctx, ops...)
}
