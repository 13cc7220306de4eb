package sim

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// reactions is the workload of recipe.Reaction. Every third client increments a counter, so that
// its value numbers the changes. The others react to it, and their handlers sometimes fail or panic.
type reactions struct {
	owners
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

func (r *reactions) step(c *client, n node) {
	if c.process%3 != 0 {
		c.live(n, r.react(n))
		r.tryFormer(c, n, reactionName)
		return
	}
	ctx, cancel := c.timeout()
	defer cancel()
	if _, err := n.Apply(ctx, cluster.Add(totalPath(), 1)); err != nil && !expected(err) {
		c.find("an increment failed unexpectedly: %v", err)
	}
	time.Sleep(c.upTo(200 * time.Millisecond))
}

// react returns an instance's reaction.
func (r *reactions) react(n node) runner {
	return func(ctx context.Context, c *client, by recipe.Node) error {
		path := tree.Path{"reaction"}
		reaction, err := recipe.NewReaction(by, path, tree.Subtree(totalPath()), recipe.ReactionConfig{TTL: lockTTL, Failed: func(recipe.Change, error) {}})
		if err != nil {
			return err
		}
		// next is the value that the active period must deliver next, or 0 at its start.
		h, next := new(hold), int64(0)
		return reaction.OnLeader(ctx, func(ctx context.Context, change recipe.Change) error {
			if h.token != change.Token() {
				h, next = r.grant(c, n, &hold{resource: reactionName, token: change.Token(), condition: change.Condition(), ctx: ctx}), 0
			}
			if _, stored := n.Tree().Get(path.Child("cursor")); change.Synced && !change.Reset && stored && !h.ended() {
				c.violate(everyChange, "%v starts from the whole result although a cursor exists; want it to resume", h)
			}
			r.checkChange(c, h, change, next)
			next = change.Value.Int()
			if !c.recovered {
				switch c.random.IntN(40) {
				case 0:
					return errInjected
				case 1:
					panic(errInjected)
				case 2, 3, 4, 5:
					r.own(c, n, h, 1+c.upTo(200*time.Millisecond))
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
func (r *reactions) checkChange(c *client, h *hold, change recipe.Change, next int64) {
	r.progress.Lock()
	defer r.progress.Unlock()
	switch value := change.Value.Int(); {
	case change.Reset || change.Synced:
	case next > 0 && value != next:
		c.violate(everyChange, "%v got change %d; want change %d", h, value, next)
	case value > r.progress.handled+1:
		c.violate(everyChange, "%v starts with change %d; want at most %d, the first that was not handled", h, value, r.progress.handled+1)
	}
}

// record records that a handler has succeeded.
func (r *reactions) record(change recipe.Change) {
	r.progress.Lock()
	defer r.progress.Unlock()
	if change.Reset || change.Synced {
		r.progress.wholes++
	} else if change.Value.Int() <= r.progress.handled {
		r.progress.repeats++
	}
	r.progress.handled = max(r.progress.handled, change.Value.Int())
}

// readBack requires that the reaction catches up. It must then pass to other instances without
// repeating anything: after a shutdown at once, and after a stall once the cursor is stored.
func (r *reactions) readBack(c *client, n node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// catchUp makes a change and waits for it. It returns the number of needless events so far.
	catchUp := func(event string, most time.Duration) (needless int) {
		result, err := n.Apply(ctx, cluster.Add(totalPath(), 1))
		var handled int64
		if !eventually(most, func() bool {
			r.progress.Lock()
			defer r.progress.Unlock()
			handled, needless = r.progress.handled, r.progress.repeats+r.progress.wholes
			return err == nil && handled == result.Value(0).Int()
		}) {
			c.violate(everyChange, "%v after %s, change %d is the last handled (write error: %v); want %v", most, event, handled, err, result.Value(0))
		}
		return needless
	}
	first := c.launch(n, r.react(n))
	before := catchUp("the faults", 5*lockTTL)
	second := c.launch(n, r.react(n))
	catchUp("a change", promptMax)
	first.stop()
	catchUp("a shutdown", promptMax)
	third := c.launch(n, r.react(n))
	time.Sleep(time.Second + promptMax)
	second.close()
	time.Sleep(lockTTL) // the stalled instance would still handle a change
	if needless := catchUp("a stall", takeoverMax) - before; needless > 0 {
		c.violate("a reaction stores its cursor on handover and within 1 s", "%d events were repeated or reset without faults; want none", needless)
	}
	second.stop()
	third.stop()
	r.readEnd(ctx, c, n)
}

func (r *reactions) check() (findings []string, done int) {
	findings, _ = r.owners.check()
	return findings, int(r.progress.handled)
}
