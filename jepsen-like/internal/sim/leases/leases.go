package leases

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	// leaseSlots is the number of paths for items. It is small, so that most are read while they
	// change.
	leaseSlots = 30
	// leasesAtEnd is the number of leases that each node grants after healing, at other paths.
	leasesAtEnd = 5
	// leaseMax is the longest finite TTL, for which a run continues after healing.
	leaseMax = 2 * time.Second
	// forever is the TTL of an item without a lease.
	forever = 1000 * time.Hour
)

// Workload is the workload that grants, renews, clears, deletes and replaces leases. Each write names
// its item's number, so that a later item at the same path is not mistaken for it.
type Workload struct {
	leaders leaders
	mu      sync.Mutex
	// slots holds the items that may exist now.
	slots        [leaseSlots + leasesAtEnd]*leased
	items        []*leased
	observations []observation
	// indeterminate are the writes with an unknown outcome.
	indeterminate []cluster.WriteID
	// healed is when all faults were over and no write was in flight.
	healed time.Duration
}

// leased is one item.
type leased struct {
	number int
	slot   int
	// created is the revision of the insert's response, or 0.
	created uint64
	// grants are the writes that set or cleared the lease, starting with the insert.
	grants []grant
	// removals are the invocation times of the writes that may have removed the item.
	removals []time.Duration
	// missed are the response times of the writes that no longer found it.
	missed []time.Duration
}

// grant is a write that set a lease. If its outcome is unknown, its end is never.
type grant struct {
	ttl       time.Duration
	call, end time.Duration
}

// String returns the grant as text, such as "2s at 1.2s-1.3s".
func (g grant) String() string {
	if g.end == never {
		return fmt.Sprintf("%v at %v-?", g.ttl, g.call)
	}
	return fmt.Sprintf("%v at %v-%v", g.ttl, g.call, g.end)
}

// never is the end of a call that may take effect at any time.
const never = 1 << 62

// observation is a tree that a client observed.
type observation struct {
	// call is the invocation time of a linearizable read, or -1 for a local one.
	call, end time.Duration
	state     *tree.Tree
}

func slotPath(slot int) tree.Path { return tree.Path{"leases", fmt.Sprint("s", slot)} }

func (x *leased) path() tree.Path { return slotPath(x.slot) }

// isThis requires that the item at the path is this one.
func (x *leased) isThis() cluster.Condition {
	return cluster.Equals(x.path().Child("number"), x.number)
}

// in reports whether a tree has the item.
func (x *leased) in(state *tree.Tree) bool {
	item, ok := state.Get(x.path().Child("number"))
	return ok && item.Value().Int() == int64(x.number)
}

// Step implements world.Workload.
func (l *Workload) Step(c *world.Client, n world.Node) {
	l.leaders.look(c.World)
	defer l.leaders.look(c.World)
	slot := c.Pick("slot", leaseSlots)
	ctx, cancel := c.Timeout()
	defer cancel()
	x, call := l.at(slot), c.Choose("call", 25, 15, 35, 8, 7, 5, 5)
	switch {
	case call == 0:
		l.read(ctx, c, n)
	case call == 1:
		l.look(c, n)
	case x == nil:
		l.insert(ctx, c, n, slot, l.ttl(c))
	case call == 2:
		l.refresh(ctx, c, n, x, l.ttl(c))
	case call == 3:
		l.persist(ctx, c, n, x)
	case call == 4:
		l.touch(ctx, c, n, x)
	case call == 5:
		l.remove(ctx, c, n, x)
	default:
		l.replace(ctx, c, n, x)
	}
}

// ttl draws a short TTL, or one that spans elections.
func (l *Workload) ttl(c *world.Client) time.Duration {
	limit := []time.Duration{50 * time.Millisecond, 400 * time.Millisecond, leaseMax}[c.Random.IntN(3)]
	return time.Duration(1+c.Random.IntN(int(limit.Milliseconds()))) * time.Millisecond
}

func (l *Workload) at(slot int) *leased {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.slots[slot]
}

func (l *Workload) newItem(slot int) *leased {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := &leased{number: len(l.items) + 1, slot: slot}
	l.items = append(l.items, x)
	return x
}

// write performs a write and records its outcome in the item.
func (l *Workload) write(ctx context.Context, c *world.Client, n world.Node, x *leased, note func(x *leased, call, end time.Duration), ops ...cluster.Op) (cluster.Result, world.WriteResult) {
	call := c.Clock()
	got, err := n.Apply(ctx, ops...)
	end, outcome := c.Clock(), world.ResultOf(err)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch outcome {
	case world.Applied:
		l.leaders.made(call, end)
		note(x, call, end)
	case world.UnknownOutcome:
		note(x, call, never)
		unknown, _ := errors.AsType[*cluster.UnknownOutcome](err)
		l.indeterminate = append(l.indeterminate, unknown.ID)
	case world.Missing, world.Conflict:
		l.missLocked(x, call, end)
	case world.NotApplied:
		if !world.Expected(err) {
			c.Find("a write of item %d failed unexpectedly: %v", x.number, err)
		}
	}
	return got, outcome
}

// missLocked records that the item is missing. That proves nothing if its insert had no response
// before the call.
func (l *Workload) missLocked(x *leased, call, end time.Duration) {
	if x.created != 0 && x.grants[0].end < call {
		x.missed = append(x.missed, end)
	}
	if l.slots[x.slot] == x {
		l.slots[x.slot] = nil
	}
}

// granted records a grant.
func granted(ttl time.Duration) func(x *leased, call, end time.Duration) {
	return func(x *leased, call, end time.Duration) { x.grants = append(x.grants, grant{ttl, call, end}) }
}

func removed(x *leased, call, _ time.Duration) { x.removals = append(x.removals, call) }

func nothing(*leased, time.Duration, time.Duration) {}

func (l *Workload) insert(ctx context.Context, c *world.Client, n world.Node, slot int, ttl time.Duration) {
	x := l.newItem(slot)
	got, outcome := l.write(ctx, c, n, x, granted(ttl), x.inserting(), n.Expire(x.path(), ttl))
	l.place(x, got, outcome)
}

func (x *leased) inserting() cluster.Op {
	return cluster.Insert(x.path(), map[string]any{"number": x.number})
}

// place records that the item exists, or may exist.
func (l *Workload) place(x *leased, got cluster.Result, outcome world.WriteResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if outcome == world.Applied {
		x.created = got.Revision
	}
	if outcome == world.Applied || outcome == world.UnknownOutcome {
		l.slots[x.slot] = x
	}
}

func (l *Workload) refresh(ctx context.Context, c *world.Client, n world.Node, x *leased, ttl time.Duration) {
	l.write(ctx, c, n, x, granted(ttl), n.Expire(x.path(), ttl).If(x.isThis()))
}

func (l *Workload) persist(ctx context.Context, c *world.Client, n world.Node, x *leased) {
	l.write(ctx, c, n, x, granted(forever), cluster.Persist(x.path()).If(x.isThis()))
}

// touch writes to the item, which must not change its lease.
func (l *Workload) touch(ctx context.Context, c *world.Client, n world.Node, x *leased) {
	l.write(ctx, c, n, x, nothing, cluster.Update(x.path(), map[string]any{"touched": c.Process}).If(x.isThis()))
}

func (l *Workload) remove(ctx context.Context, c *world.Client, n world.Node, x *leased) {
	l.write(ctx, c, n, x, removed, cluster.Remove(x.path()).If(x.isThis()))
}

// replace replaces an item with another one, with or without a lease. The old lease must not apply
// to it.
func (l *Workload) replace(ctx context.Context, c *world.Client, n world.Node, x *leased) {
	y, ttl := l.newItem(x.slot), l.ttl(c)
	ops := []cluster.Op{cluster.Remove(x.path()).If(x.isThis()), y.inserting(), n.Expire(x.path(), ttl)}
	if c.Random.IntN(2) == 0 {
		ttl, ops = forever, ops[:2]
	}
	got, outcome := l.write(ctx, c, n, x, func(x *leased, call, end time.Duration) {
		removed(x, call, end)
		granted(ttl)(y, call, end)
	}, ops...)
	l.place(y, got, outcome)
}

// read records a linearizable read.
func (l *Workload) read(ctx context.Context, c *world.Client, n world.Node) bool {
	call := c.Clock()
	state, err := n.Read(ctx)
	if err != nil {
		if !world.Expected(err) {
			c.Find("a read failed unexpectedly: %v", err)
		}
		return false
	}
	l.add(observation{call, c.Clock(), state})
	return true
}

// look records a node's local tree, which may be stale.
func (l *Workload) look(c *world.Client, n world.Node) {
	state := n.Tree()
	l.add(observation{-1, c.Clock(), state})
}

// add records an observation, and frees the slots of the items that are gone in it.
func (l *Workload) add(r observation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.observations = append(l.observations, r)
	for slot, x := range l.slots {
		if x != nil && x.created != 0 && x.created <= r.state.Revision() && !x.in(r.state) {
			l.slots[slot] = nil
		}
	}
}

// ReadBack grants more leases through a node after healing, and reads until all must have expired.
func (l *Workload) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if l.healed == 0 {
		l.settle(ctx, c, n)
	}
	for i := range leasesAtEnd {
		l.insert(ctx, c, n, leaseSlots+i, time.Duration(i)*leaseMax/leasesAtEnd+l.ttl(c)/leasesAtEnd)
	}
	for until := c.Clock() + leaseMax + 2*LateMax; c.Clock() < until; time.Sleep(7 * time.Millisecond) {
		if !l.read(ctx, c, n) {
			c.Find("node %s serves no read after the faults were healed", c.Home)
			return
		}
	}
}

// settle resolves all unknown outcomes, so that no write takes effect later. After that, the
// guarantees of a healthy cluster hold.
func (l *Workload) settle(ctx context.Context, c *world.Client, n world.Node) {
	for _, id := range l.indeterminate {
		if _, err := n.Outcome(ctx, id); ctx.Err() != nil {
			c.Find("node %s cannot resolve the outcome of %v after the faults were healed: %v", c.Home, id, err)
		}
	}
	l.leaders.look(c.World)
	l.healed = c.Clock()
}
