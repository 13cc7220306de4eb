package sim

import (
	"context"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// elections is the workload of recipe.Election. Candidates call RunWhileLeader, and every third
// client observes them.
type elections struct {
	owners
	// observed is the token in the last event of an observer.
	observed atomic.Uint64
}

const leadership = "the leadership"

func newElection(by recipe.Node) (*recipe.Election, error) {
	return recipe.NewElection(by, tree.Path{"election"}, lockTTL)
}

func (e *elections) step(c *client, n node) {
	if c.process%3 == 2 {
		c.live(n, e.observe)
	} else {
		c.live(n, e.campaign(n))
	}
	e.tryFormer(c, n, leadership)
}

// campaign leads whenever it can. While it leads, Leader must name it.
func (e *elections) campaign(n node) runner {
	return func(ctx context.Context, c *client, by recipe.Node) error {
		election, err := newElection(by)
		if err != nil {
			return err
		}
		return election.RunWhileLeader(ctx, c.process, func(ctx context.Context, token uint64) error {
			h := e.grant(c, n, &hold{resource: leadership, token: token, condition: election.Condition(token), ctx: ctx})
			leader, ok, err := election.Leader(ctx)
			if err == nil && !h.ended() && (!ok || leader.Token != token || leader.Value.Int() != int64(c.process)) {
				c.violate("Leader returns the current leader", "it returned token %d with the value %v; want %v", leader.Token, leader.Value, h)
			}
			e.own(c, n, h, time.Hour)
			return nil
		})
	}
}

// observe requires that each event names a later leader, or none after one.
func (e *elections) observe(ctx context.Context, c *client, by recipe.Node) error {
	election, err := newElection(by)
	if err != nil {
		return err
	}
	var tokens []uint64
	highest := uint64(0)
	for leader, err := range election.Observe(ctx) {
		if err != nil {
			return err
		}
		if len(tokens) > 0 && leader.Token == tokens[len(tokens)-1] || leader.Token != 0 && leader.Token <= highest {
			c.violate("Observe yields each leader once, in order", "it yielded token %d after %v; want a higher one", leader.Token, tokens)
		}
		tokens, highest = append(tokens, leader.Token), max(highest, leader.Token)
		e.observed.Store(leader.Token)
	}
	return nil
}

// readBack requires that leadership passes on promptly when the leader resigns, after a lease when
// it stalls, and back to that leader, which must have campaigned again.
func (e *elections) readBack(c *client, n node) {
	time.Sleep(2 * lockTTL)
	observer := c.launch(n, e.observe)
	defer observer.stop()
	var last *hold
	awaitNext := func(event string, most time.Duration) {
		previous := last
		if !eventually(most, func() bool {
			last = e.current(leadership)
			return last != nil && last != previous && e.observed.Load() == last.token
		}) {
			c.violate("an election with a candidate has a leader", "%v after %s, the leader is %v and Observe shows token %d; want a new leader in both", most, event, last, e.observed.Load())
		}
	}
	first := c.launch(n, e.campaign(n))
	awaitNext("the first campaign", promptMax)
	second := c.launch(n, e.campaign(n))
	first.close()
	awaitNext("the leader stalled", takeoverMax)
	first.open()
	second.stop()
	awaitNext("the leader resigned", promptMax)
	first.stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	e.readEnd(ctx, c, n)
}
