package ownership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// The guarantees of every recipe that grants ownership.
const (
	WithinCapacity = "a resource has no more owners than its capacity"
	TokensRise     = "fencing tokens increase"
	FencesHold     = "only a current owner's fenced writes are applied"
)

// Checker checks the ownership of locks, permits, leaderships, partitions, firings and tasks. It
// compares the owners' intervals twice: in time, as the owners see them, and in revisions, as their
// fenced writes prove them.
type Checker struct {
	mu sync.Mutex
	// holds has each resource's grants, in order.
	holds  map[string][]*Hold
	writes []*guarded
	// Canceled has the resources that an operator may delete, whoever owns them.
	Canceled sync.Map
	// End is the final tree.
	End *tree.Tree
}

// Hold is one grant of a resource.
type Hold struct {
	// Resource names what is owned.
	Resource string
	// Shares is how many such holds may coexist. It is 0 for an exclusive one.
	Shares int
	// Token is the fencing token, and Condition fences the owner's writes.
	Token     uint64
	Condition cluster.Condition
	// Ctx is done once the owner has been signaled to stop. Busy is set while the recipe must wait for
	// the owner nevertheless.
	Ctx  context.Context
	Busy atomic.Bool

	// By is the process number of the owner, and At the time of the grant. Checker.Add sets them.
	By int
	At time.Duration
	// revision is that of the owner's node at the grant.
	revision uint64
	// Gone is set once a release or later grants prove that the cluster has ended the hold.
	Gone atomic.Bool
	// Broken is set before an operator breaks the hold. From then on, only fencing excludes its owner.
	Broken atomic.Bool
}

// String returns the hold as text, such as "token 7 of client 3 from 1.2s".
func (h *Hold) String() string {
	return fmt.Sprintf("token %d of client %d from %v", h.Token, h.By, h.At.Round(time.Millisecond))
}

// Ended reports whether the owner has been signaled to stop. Unlike Err, Done does not check the clock,
// so this also tests the lease's timer.
func (h *Hold) Ended() bool {
	select {
	case <-h.Ctx.Done():
		return true
	default:
		return false
	}
}

// fit reports whether holds may coexist.
func fit(holds ...*Hold) bool {
	return len(holds) < 2 || !slices.ContainsFunc(holds, func(h *Hold) bool { return h.Shares < len(holds) })
}

// Grant records a hold that a recipe on n has returned, and checks it against the earlier ones.
func (o *Checker) Grant(c *world.Client, n world.Node, h *Hold) *Hold {
	h.revision = n.Tree().Revision()
	return o.Add(c, h)
}

// Add records a hold, and checks it against the earlier ones.
func (o *Checker) Add(c *world.Client, h *Hold) *Hold {
	o.mu.Lock()
	defer o.mu.Unlock()
	h.By, h.At = c.Process, c.Clock()
	if h.Ended() {
		return h // the resource may have passed on before the owner could start
	}
	earlier, active := o.holds[h.Resource], []*Hold{h}
	for _, e := range earlier {
		if (!e.Ended() || e.Busy.Load()) && !e.Broken.Load() {
			active = append(active, e)
		}
		if e.Token == h.Token || e.Token > h.Token && !fit(e, h) {
			c.Violate(TokensRise, "%s was granted to %v after %v; want a higher token", h.Resource, h, e)
		}
	}
	if !fit(active...) {
		c.Violate(WithinCapacity, "%s has the owners %v; want the first to wait", h.Resource, active)
	}
	active = slices.DeleteFunc(active, (*Hold).Ended)
	for _, e := range earlier {
		if e.Ended() && !fit(append(active, e)...) {
			e.Gone.Store(true)
		}
	}
	if o.holds == nil {
		o.holds = map[string][]*Hold{}
	}
	o.holds[h.Resource] = append(earlier, h)
	return h
}

// guarded is one fenced write.
type guarded struct {
	number int
	hold   *Hold
	result world.WriteResult
	// revision is the revision in the response.
	revision uint64
	// late is set if the hold was gone when the write was invoked.
	late bool
}

func (w *guarded) path() tree.Path { return tree.Path{"guarded", fmt.Sprint(w.number)} }

// Try sends a fenced write with a random timeout.
func (o *Checker) Try(c *world.Client, n world.Node, h *Hold) {
	ctx, cancel := c.Timeout()
	defer cancel()
	o.Write(ctx, c, n, h)
}

// Write sends a fenced write, and reports whether it was acknowledged.
func (o *Checker) Write(ctx context.Context, c *world.Client, n world.Node, h *Hold) bool {
	o.mu.Lock()
	w := &guarded{number: len(o.writes), hold: h, late: h.Gone.Load()}
	o.writes = append(o.writes, w)
	o.mu.Unlock()
	got, err := n.Apply(ctx, n.Guard(cluster.Insert(w.path(), int64(h.Token)), h.Condition))
	w.result, w.revision = world.ResultOf(err), got.Revision
	switch _, canceled := o.Canceled.Load(h.Resource); {
	case w.fenced() && !h.Ended() && !h.Broken.Load() && !canceled:
		c.Violate("an owner is told before it loses a resource", "%s is held by %v, but a write under it was rejected: %v; want it applied", h.Resource, h, err)
	case w.result == world.NotApplied && errors.Is(err, context.Cause(ctx)):
		// An owner's context ends with the reason, such as a lost lease, which the write then returns.
	case w.result == world.Exists, w.result == world.NotApplied && !world.Expected(err):
		c.Find("a fenced write failed unexpectedly: %v", err)
	}
	return err == nil
}

// fenced reports whether the write's condition was false.
func (w *guarded) fenced() bool { return w.result == world.Missing || w.result == world.Conflict }

// ReadEnd reads the final tree. It returns nil if that fails.
func (o *Checker) ReadEnd(ctx context.Context, c *world.Client, n world.Node) *tree.Tree {
	state, err := n.Read(ctx)
	if err != nil {
		c.Find("node %s serves no read after the faults were healed: %v", c.Home, err)
		return nil
	}
	o.End = state
	return state
}

// Grants returns the number of grants so far.
func (o *Checker) Grants() (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, holds := range o.holds {
		n += len(holds)
	}
	return n
}

// Check compares the stored writes with the grants, and counts the grants.
func (o *Checker) Check() (findings []string, done int) {
	if o.End == nil {
		return nil, 0
	}
	// until has the last revision at which each hold certainly existed.
	until := map[*Hold]uint64{}
	for _, w := range o.writes {
		item, _ := o.End.Get(w.path())
		until[w.hold] = max(until[w.hold], item.Created())
		if problem := w.check(item.Created()); problem != "" {
			findings = append(findings, world.Violation(FencesHold, "write %d under %s (%v) %s", w.number, w.hold.Resource, w.hold, problem))
		}
	}
	for _, holds := range o.holds {
		findings = append(findings, checkIntervals(holds, until)...)
	}
	slices.Sort(findings)
	return findings, o.Grants()
}

// check checks a write that was applied at the revision created, or not at all if that is 0.
func (w *guarded) check(created uint64) string {
	switch {
	case w.result == world.Applied && created != w.revision:
		return fmt.Sprintf("was applied at revision %d; want %d, at which it was acknowledged", created, w.revision)
	case w.result != world.Applied && w.result != world.UnknownOutcome && created != 0:
		return fmt.Sprintf("was applied although its response was %q; want no effect", w.result)
	case w.late && created != 0:
		return "was applied although the hold had ended when it was invoked; want a rejection"
	}
	return ""
}

// checkIntervals requires that the holds of one resource fit at every revision.
func checkIntervals(holds []*Hold, until map[*Hold]uint64) (findings []string) {
	var open []*Hold
	for _, h := range slices.SortedStableFunc(slices.Values(holds), func(a, b *Hold) int { return cmp.Compare(a.revision, b.revision) }) {
		open = slices.DeleteFunc(open, func(e *Hold) bool { return until[e] < h.revision })
		if !fit(append(open, h)...) {
			findings = append(findings, world.Violation(FencesHold, "%v wrote under %s after it was granted to %v at revision %d; want a rejection", open, h.Resource, h, h.revision))
		}
		open = append(open, h)
	}
	return findings
}

// Count returns the number of acknowledged writes, and of late ones that were rejected.
func (o *Checker) Count() (made, rejected int) {
	for _, w := range o.writes {
		if w.result == world.Applied {
			made++
		}
		if w.late && w.fenced() {
			rejected++
		}
	}
	return made, rejected
}

// LocksProgress is the guarantee that ReadBack checks.
const LocksProgress = "without faults, a free lock is granted and a held one is kept"
