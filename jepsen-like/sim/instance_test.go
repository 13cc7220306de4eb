package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
)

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

// open ends the pause, if there is one.
func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed != nil {
		close(g.closed)
	}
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

// Transact runs the transaction after the pause.
func (g *gate) Transact(ctx context.Context, run func(*cluster.Tx) error) (cluster.Result, error) {
	g.pass()
	return g.Node.Transact(ctx, run)
}

// instance is one instance of a service, which is blocked in a recipe's run method.
type instance struct {
	*gate
	client *client
	cancel context.CancelFunc
	// returned is closed when the method has returned.
	returned chan struct{}
}

// runner calls a recipe's run method. Its client is its own, because it runs beside its creator.
type runner func(ctx context.Context, c *client, by recipe.Node) error

// launch starts an instance on a node. The method may return early only because of a fault.
func (c *client) launch(n node, run runner) *instance {
	ctx, cancel := context.WithCancel(context.Background())
	i := &instance{gate: &gate{Node: n.Recipes()}, client: c.fork(), cancel: cancel, returned: make(chan struct{})}
	go func() {
		defer close(i.returned)
		if err := run(ctx, i.client, i.gate); !expected(err) || c.recovered && ctx.Err() == nil {
			c.violate("a recipe runs until its context is done", "an instance returned %v; want it to continue, or the context's error", err)
		}
	}()
	return i
}

// fork returns a copy of the client that may be used on any number of goroutines.
func (c *client) fork() *client {
	forked := *c
	forked.random = rand.New(&lockedSource{source: rand.NewPCG(c.random.Uint64(), 0)})
	return &forked
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// stopMax is how long an instance may take to return. A release waits up to 5 s for a quorum.
const stopMax = 15 * time.Second

// stop shuts the instance down gracefully.
func (i *instance) stop() {
	i.cancel()
	i.open()
	if !i.wait(stopMax) {
		i.client.violate("a recipe returns when its context is done", "an instance still runs after %v; want it to return", stopMax)
	}
}

// wait waits for at most d, and reports whether the instance has returned.
func (i *instance) wait(d time.Duration) bool {
	select {
	case <-i.returned:
		return true
	case <-time.After(d):
		return false
	}
}

// live runs an instance for a few leases. It may stall meanwhile, and then either resumes or stops
// before it can release anything.
func (c *client) live(n node, run runner) {
	i := c.launch(n, run)
	defer i.stop()
	if i.wait(c.upTo(3*lockTTL)) || c.random.IntN(2) == 0 {
		return
	}
	i.close()
	if c.random.IntN(2) == 0 {
		i.cancel()
	}
	i.wait(c.upTo(2 * lockTTL))
	i.open()
	i.wait(c.upTo(lockTTL))
}

// upTo returns a random duration below most.
func (c *client) upTo(most time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(most)))
}

// lingerMax is how long an owner's function may run after its context is done. It is within the
// lease's safety margin, so no successor may start meanwhile, whatever ended the context.
const lingerMax = lockTTL / 6

// own is the body of an owner's function. It writes under the hold until that ends or the given
// time has passed.
func (o *owners) own(c *client, n node, h *hold, lasts time.Duration) {
	h.busy.Store(true)
	defer h.busy.Store(false)
	ctx, cancel := context.WithTimeout(h.ctx, lasts)
	defer cancel()
	for ctx.Err() == nil {
		o.write(ctx, c, n, h)
		pause(ctx, c.upTo(lockTTL))
	}
	if h.ended() {
		time.Sleep(c.upTo(lingerMax))
	}
}

// tryFormer sends a fenced write as a random earlier owner of a resource, as a paused process would.
func (o *owners) tryFormer(c *client, n node, resource string) {
	o.mu.Lock()
	holds := o.holds[resource]
	o.mu.Unlock()
	if len(holds) > 0 {
		o.try(c, n, holds[len(holds)-1-c.random.IntN(min(3, len(holds)))])
	}
}

// current returns the last grant of a resource if its owner has not been told to stop, or else nil.
func (o *owners) current(resource string) *hold {
	o.mu.Lock()
	defer o.mu.Unlock()
	if holds := o.holds[resource]; len(holds) > 0 && !holds[len(holds)-1].ended() {
		return holds[len(holds)-1]
	}
	return nil
}

// eventually reports whether done becomes true within d.
func eventually(d time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > d {
			return false
		}
	}
	return true
}

// promptMax is how long a recipe may take to react without faults. It is too short for a lease to
// expire.
const promptMax = lockTTL / 2

// takeoverMax is how long a stalled instance may keep what it owns without faults.
const takeoverMax = lockTTL + lateMax + promptMax

// errInjected is the failure of an owner's function.
var errInjected = errors.New("injected failure")
