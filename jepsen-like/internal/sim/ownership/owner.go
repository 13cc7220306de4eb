package ownership

import (
	"context"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// TTL is the shortest TTL allowed.
const TTL = recipe.MinTTL

// LingerMax is how long an owner's function may run after its context is done. It is within the
// lease's safety margin, so no successor may start meanwhile, whatever ended the context.
const LingerMax = TTL / 6

// Own is the body of an owner's function. It writes under the hold until that ends or the given
// time has passed.
func (o *Checker) Own(c *world.Client, n world.Node, h *Hold, lasts time.Duration) {
	h.Busy.Store(true)
	defer h.Busy.Store(false)
	ctx, cancel := context.WithTimeout(h.Ctx, lasts)
	defer cancel()
	for ctx.Err() == nil {
		o.Write(ctx, c, n, h)
		world.Sleep(ctx, c.UpTo(TTL))
	}
	if h.Ended() {
		time.Sleep(c.UpTo(LingerMax))
	}
}

// TryFormer sends a fenced write as a random earlier owner of a resource, as a paused process would.
func (o *Checker) TryFormer(c *world.Client, n world.Node, resource string) {
	o.mu.Lock()
	holds := o.holds[resource]
	o.mu.Unlock()
	if len(holds) > 0 {
		o.Try(c, n, holds[len(holds)-1-c.Random.IntN(min(3, len(holds)))])
	}
}

// Current returns the last grant of a resource if its owner has not been signaled to stop, or else nil.
func (o *Checker) Current(resource string) *Hold {
	o.mu.Lock()
	defer o.mu.Unlock()
	if holds := o.holds[resource]; len(holds) > 0 && !holds[len(holds)-1].Ended() {
		return holds[len(holds)-1]
	}
	return nil
}
