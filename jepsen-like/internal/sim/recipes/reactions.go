package recipes

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Reactions is the workload of recipe.Reaction. Every third client increments a counter, so that
// its value numbers the changes. The others react to it, and their handlers sometimes fail or panic.
type Reactions struct {
	ownership.Checker
	progress struct {
		sync.Mutex
		// handled is the highest value whose handler has succeeded.
		handled int64
		// repeats counts the events that were at most handled, and wholes those with a whole result.
		repeats, wholes int
	}
}

const (
	reactionName = "the reaction"
	everyChange  = "a reaction handles every change, in order"
)

// Step implements world.Workload.
func (r *Reactions) Step(c *world.Client, n world.Node) {
	if c.Role(3) != 0 {
		live(c, n, r.react(n))
		r.TryFormer(c, n, reactionName)
		return
	}
	ctx, cancel := c.Timeout()
	defer cancel()
	if _, err := n.Apply(ctx, cluster.Add(counter.TotalPath(), 1)); err != nil && !world.Expected(err) {
		c.Find("an increment failed unexpectedly: %v", err)
	}
	time.Sleep(c.UpTo(200 * time.Millisecond))
}

// react returns an instance's reaction.
func (r *Reactions) react(n world.Node) runner {
	return func(ctx context.Context, c *world.Client, by recipe.Node) error {
		path := tree.Path{"reaction"}
		reaction, err := recipe.NewReaction(by, path, tree.Subtree(counter.TotalPath()), recipe.ReactionConfig{TTL: ownership.TTL, Failed: func(recipe.Change, error) {}})
		if err != nil {
			return err
		}
		// next is the value that the active period must deliver next, or 0 at its start.
		h, next := new(ownership.Hold), int64(0)
		return reaction.OnLeader(ctx, func(ctx context.Context, change recipe.Change) error {
			if h.Token != change.Token() {
				h, next = r.Grant(c, n, &ownership.Hold{Resource: reactionName, Token: change.Token(), Condition: change.Condition(), Ctx: ctx}), 0
			}
			if _, stored := n.Tree().Get(path.Child("cursor")); change.Synced && !change.Reset && stored && !h.Ended() {
				c.Violate(everyChange, "%v starts from the whole result although a cursor exists; want it to resume", h)
			}
			r.checkChange(c, h, change, next)
			next = change.Value.Int()
			if !c.Recovered {
				switch c.Random.IntN(40) {
				case 0:
					return errInjected
				case 1:
					panic(errInjected)
				case 2, 3, 4, 5:
					r.Own(c, n, h, 1+c.UpTo(200*time.Millisecond))
				}
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			r.record(change)
			next++
			return nil
		})
	}
}

// checkChange checks the value of an event. next is as in react.
func (r *Reactions) checkChange(c *world.Client, h *ownership.Hold, change recipe.Change, next int64) {
	r.progress.Lock()
	defer r.progress.Unlock()
	switch value := change.Value.Int(); {
	case change.Reset || change.Synced:
	case next > 0 && value != next:
		c.Violate(everyChange, "%v got change %d; want change %d", h, value, next)
	case value > r.progress.handled+1:
		c.Violate(everyChange, "%v starts with change %d; want at most %d, the first that was not handled", h, value, r.progress.handled+1)
	}
}

// record records that a handler has succeeded.
func (r *Reactions) record(change recipe.Change) {
	r.progress.Lock()
	defer r.progress.Unlock()
	if change.Reset || change.Synced {
		r.progress.wholes++
	} else if change.Value.Int() <= r.progress.handled {
		r.progress.repeats++
	}
	r.progress.handled = max(r.progress.handled, change.Value.Int())
}

// ReadBack requires that the reaction catches up. It must then pass to other instances without
// repeating anything: after a shutdown at once, and after a stall once the cursor is stored.
func (r *Reactions) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// catchUp makes a change and waits for it. It returns the number of needless events so far.
	catchUp := func(event string, most time.Duration) (needless int) {
		result, err := n.Apply(ctx, cluster.Add(counter.TotalPath(), 1))
		var handled int64
		if !world.Eventually(most, func() bool {
			r.progress.Lock()
			defer r.progress.Unlock()
			handled, needless = r.progress.handled, r.progress.repeats+r.progress.wholes
			return err == nil && handled == result.Value(0).Int()
		}) {
			c.Violate(everyChange, "%v after %s, change %d is the last handled (write error: %v); want %v", most, event, handled, err, result.Value(0))
		}
		return needless
	}
	first := launch(c, n, r.react(n))
	before := catchUp("the faults", 5*ownership.TTL)
	second := launch(c, n, r.react(n))
	catchUp("a change", promptMax)
	first.stop()
	catchUp("a shutdown", promptMax)
	third := launch(c, n, r.react(n))
	time.Sleep(time.Second + promptMax)
	second.close()
	time.Sleep(ownership.TTL) // the stalled instance would still handle a change
	if needless := catchUp("a stall", takeoverMax) - before; needless > 0 {
		c.Violate("a reaction stores its cursor on handover and within 1 s", "%d events were repeated or reset without faults; want none", needless)
	}
	second.stop()
	third.stop()
	r.ReadEnd(ctx, c, n)
}

// Check implements world.Workload.
func (r *Reactions) Check() (findings []string, done int) {
	findings, _ = r.Checker.Check()
	return findings, int(r.progress.handled)
}
