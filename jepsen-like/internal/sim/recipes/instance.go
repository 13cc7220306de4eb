package recipes

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/leases"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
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
	client *world.Client
	cancel context.CancelFunc
	// returned is closed when the method has returned.
	returned chan struct{}
}

// runner calls a recipe's run method. Its client is its own, because it runs beside its creator.
type runner func(ctx context.Context, c *world.Client, by recipe.Node) error

// launch starts an instance on a node. The method may return early only because of a fault.
func launch(c *world.Client, n world.Node, run runner) *instance {
	ctx, cancel := context.WithCancel(context.Background())
	i := &instance{gate: &gate{Node: n.Recipes()}, client: c.Fork(), cancel: cancel, returned: make(chan struct{})}
	go func() {
		defer close(i.returned)
		if err := run(ctx, i.client, i.gate); !world.Expected(err) || c.Recovered && ctx.Err() == nil {
			c.Violate("a recipe runs until its context is done", "an instance returned %v; want it to continue, or the context's error", err)
		}
	}()
	return i
}

// stopMax is how long an instance may take to return. A release waits up to 5 s for a quorum.
const stopMax = 15 * time.Second

// stop shuts the instance down gracefully.
func (i *instance) stop() {
	i.cancel()
	i.open()
	if !i.wait(stopMax) {
		i.client.Violate("a recipe returns when its context is done", "an instance still runs after %v; want it to return", stopMax)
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
func live(c *world.Client, n world.Node, run runner) {
	i := launch(c, n, run)
	defer i.stop()
	if i.wait(c.UpTo(3*ownership.TTL)) || c.Pick("stall", 2) == 0 {
		return
	}
	i.close()
	if c.Pick("stop", 2) == 0 {
		i.cancel()
	}
	i.wait(c.UpTo(2 * ownership.TTL))
	i.open()
	i.wait(c.UpTo(ownership.TTL))
}

// promptMax is how long a recipe may take to react without faults. It is too short for a lease to
// expire.
const promptMax = ownership.TTL / 2

// takeoverMax is how long a stalled instance may keep what it owns without faults.
const takeoverMax = ownership.TTL + leases.LateMax + promptMax

// errInjected is the failure of an owner's function.
var errInjected = errors.New("injected failure")
