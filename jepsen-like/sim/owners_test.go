package sim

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
	"example.com/gstate/tree"
)

// The guarantees of every recipe that grants ownership.
const (
	withinCapacity = "a resource has no more owners than its capacity"
	tokensRise     = "fencing tokens increase"
	fencesHold     = "only a current owner's fenced writes are applied"
)

// owners checks the ownership of locks, permits, leaderships, partitions, firings and tasks. It
// compares the owners' intervals twice: in time, as the owners see them, and in revisions, as their
// fenced writes prove them.
type owners struct {
	mu sync.Mutex
	// holds has each resource's grants, in order.
	holds  map[string][]*hold
	writes []*guarded
	// canceled has the resources that an operator may delete, whoever owns them.
	canceled sync.Map
	// end is the final tree.
	end *tree.Tree
}

// hold is one grant of a resource.
type hold struct {
	resource string
	// shares is how many such holds may coexist. It is 0 for an exclusive one.
	shares    int
	token     uint64
	condition cluster.Condition
	// ctx is done once the owner has been told to stop. busy is set while the recipe must wait for
	// the owner nevertheless.
	ctx  context.Context
	busy atomic.Bool

	by int
	at time.Duration
	// revision is that of the owner's node at the grant.
	revision uint64
	// gone is set once a release or later grants prove that the cluster has ended the hold.
	gone atomic.Bool
	// broken is set before an operator breaks the hold. From then on, only fencing excludes its owner.
	broken atomic.Bool
}

// String returns the hold as text, such as "token 7 of client 3 from 1.2s".
func (h *hold) String() string {
	return fmt.Sprintf("token %d of client %d from %v", h.token, h.by, h.at.Round(time.Millisecond))
}

// ended reports whether the owner has been told to stop. Unlike Err, Done does not check the clock,
// so this also tests the lease's timer.
func (h *hold) ended() bool {
	select {
	case <-h.ctx.Done():
		return true
	default:
		return false
	}
}

// fit reports whether holds may coexist.
func fit(holds ...*hold) bool {
	return len(holds) < 2 || !slices.ContainsFunc(holds, func(h *hold) bool { return h.shares < len(holds) })
}

// grant records a hold that a recipe on n has returned, and checks it against the earlier ones.
func (o *owners) grant(c *client, n node, h *hold) *hold {
	h.revision = n.Tree().Revision()
	return o.add(c, h)
}

// add records a hold, and checks it against the earlier ones.
func (o *owners) add(c *client, h *hold) *hold {
	o.mu.Lock()
	defer o.mu.Unlock()
	h.by, h.at = c.process, c.clock()
	if h.ended() {
		return h // the resource may have passed on before the owner could start
	}
	earlier, active := o.holds[h.resource], []*hold{h}
	for _, e := range earlier {
		if (!e.ended() || e.busy.Load()) && !e.broken.Load() {
			active = append(active, e)
		}
		if e.token == h.token || e.token > h.token && !fit(e, h) {
			c.violate(tokensRise, "%s was granted to %v after %v; want a higher token", h.resource, h, e)
		}
	}
	if !fit(active...) {
		c.violate(withinCapacity, "%s has the owners %v; want the first to wait", h.resource, active)
	}
	active = slices.DeleteFunc(active, (*hold).ended)
	for _, e := range earlier {
		if e.ended() && !fit(append(active, e)...) {
			e.gone.Store(true)
		}
	}
	if o.holds == nil {
		o.holds = map[string][]*hold{}
	}
	o.holds[h.resource] = append(earlier, h)
	return h
}

// guarded is one fenced write.
type guarded struct {
	number int
	hold   *hold
	result result
	// revision is the revision in the response.
	revision uint64
	// late is set if the hold was gone when the write was invoked.
	late bool
}

func (w *guarded) path() tree.Path { return tree.Path{"guarded", fmt.Sprint(w.number)} }

// try sends a fenced write with a random timeout.
func (o *owners) try(c *client, n node, h *hold) {
	ctx, cancel := c.timeout()
	defer cancel()
	o.write(ctx, c, n, h)
}

// write sends a fenced write, and reports whether it was acknowledged.
func (o *owners) write(ctx context.Context, c *client, n node, h *hold) bool {
	o.mu.Lock()
	w := &guarded{number: len(o.writes), hold: h, late: h.gone.Load()}
	o.writes = append(o.writes, w)
	o.mu.Unlock()
	got, err := n.Apply(ctx, n.Guard(cluster.Insert(w.path(), int64(h.token)), h.condition))
	w.result, w.revision = resultOf(err), got.Revision
	switch _, canceled := o.canceled.Load(h.resource); {
	case w.fenced() && !h.ended() && !h.broken.Load() && !canceled:
		c.violate("an owner is told before it loses a resource", "%s is held by %v, but a write under it was rejected: %v; want it applied", h.resource, h, err)
	case w.result == notApplied && errors.Is(err, context.Cause(ctx)):
		// An owner's context ends with the reason, such as a lost lease, which the write then returns.
	case w.result == exists, w.result == notApplied && !expected(err):
		c.find("a fenced write failed unexpectedly: %v", err)
	}
	return err == nil
}

// fenced reports whether the write's condition was false.
func (w *guarded) fenced() bool { return w.result == missing || w.result == conflict }

// readEnd reads the final tree. It returns nil if that fails.
func (o *owners) readEnd(ctx context.Context, c *client, n node) *tree.Tree {
	state, err := n.Read(ctx)
	if err != nil {
		c.find("node %s serves no read after the faults were healed: %v", c.home, err)
		return nil
	}
	o.end = state
	return state
}

// grants returns the number of grants so far.
func (o *owners) grants() (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, holds := range o.holds {
		n += len(holds)
	}
	return n
}

// check compares the stored writes with the grants, and counts the grants.
func (o *owners) check() (findings []string, done int) {
	if o.end == nil {
		return nil, 0
	}
	// until has the last revision at which each hold certainly existed.
	until := map[*hold]uint64{}
	for _, w := range o.writes {
		item, _ := o.end.Get(w.path())
		until[w.hold] = max(until[w.hold], item.Created())
		if problem := w.check(item.Created()); problem != "" {
			findings = append(findings, violation(fencesHold, "write %d under %s (%v) %s", w.number, w.hold.resource, w.hold, problem))
		}
	}
	for _, holds := range o.holds {
		findings = append(findings, checkIntervals(holds, until)...)
	}
	slices.Sort(findings)
	return findings, o.grants()
}

// check checks a write that was applied at the revision created, or not at all if that is 0.
func (w *guarded) check(created uint64) string {
	switch {
	case w.result == applied && created != w.revision:
		return fmt.Sprintf("was applied at revision %d; want %d, at which it was acknowledged", created, w.revision)
	case w.result != applied && w.result != unknownOutcome && created != 0:
		return fmt.Sprintf("was applied although its response was %q; want no effect", resultNames[w.result])
	case w.late && created != 0:
		return "was applied although the hold had ended when it was invoked; want a rejection"
	}
	return ""
}

// checkIntervals requires that the holds of one resource fit at every revision.
func checkIntervals(holds []*hold, until map[*hold]uint64) (findings []string) {
	var open []*hold
	for _, h := range slices.SortedStableFunc(slices.Values(holds), func(a, b *hold) int { return cmp.Compare(a.revision, b.revision) }) {
		open = slices.DeleteFunc(open, func(e *hold) bool { return until[e] < h.revision })
		if !fit(append(open, h)...) {
			findings = append(findings, violation(fencesHold, "%v wrote under %s after it was granted to %v at revision %d; want a rejection", open, h.resource, h, h.revision))
		}
		open = append(open, h)
	}
	return findings
}

// count returns the number of acknowledged writes, and of late ones that were rejected.
func (o *owners) count() (made, rejected int) {
	for _, w := range o.writes {
		if w.result == applied {
			made++
		}
		if w.late && w.fenced() {
			rejected++
		}
	}
	return made, rejected
}
