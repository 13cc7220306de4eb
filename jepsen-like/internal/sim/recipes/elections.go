package recipes

import (
	"context"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Elections is the workload of recipe.Election. Candidates call RunWhileLeader, and every third
// client observes them.
type Elections struct {
	ownership.Checker
	// observed is the token in the last event of an observer.
	observed atomic.Uint64
}

const leadership = "the leadership"

func newElection(by recipe.Node) (*recipe.Election, error) {
	return recipe.NewElection(by, tree.Path{"election"}, ownership.TTL)
}

// Step implements world.Workload.
func (e *Elections) Step(c *world.Client, n world.Node) {
	if c.Role(3) == 2 {
		live(c, n, e.observe)
	} else {
		live(c, n, e.campaign(n))
	}
	e.TryFormer(c, n, leadership)
}

// campaign leads whenever it can. While it leads, Leader must name it.
func (e *Elections) campaign(n world.Node) runner {
	return func(ctx context.Context, c *world.Client, by recipe.Node) error {
		election, err := newElection(by)
		if err != nil {
			return err
		}
		return election.RunWhileLeader(ctx, c.Process, func(ctx context.Context, token uint64) error {
			h := e.Grant(c, n, &ownership.Hold{Resource: leadership, Token: token, Condition: election.Condition(token), Ctx: ctx})
			leader, ok, err := election.Leader(ctx)
			if err == nil && !h.Ended() && (!ok || leader.Token != token || leader.Value.Int() != int64(c.Process)) {
				c.Violate("Leader returns the current leader", "it returned token %d with the value %v; want %v", leader.Token, leader.Value, h)
			}
			e.Own(c, n, h, time.Hour)
			return nil
		})
	}
}

// observe requires that each event names a later leader, or none after one.
func (e *Elections) observe(ctx context.Context, c *world.Client, by recipe.Node) error {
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
			c.Violate("Observe yields each leader once, in order", "it yielded token %d after %v; want a higher one", leader.Token, tokens)
		}
		tokens, highest = append(tokens, leader.Token), max(highest, leader.Token)
		e.observed.Store(leader.Token)
	}
	return nil
}

// ReadBack requires that leadership passes on promptly when the leader resigns, after a lease when
// it stalls, and back to that leader, which must have campaigned again.
func (e *Elections) ReadBack(c *world.Client, n world.Node) {
	time.Sleep(2 * ownership.TTL)
	observer := launch(c, n, e.observe)
	defer observer.stop()
	var last *ownership.Hold
	awaitNext := func(event string, most time.Duration) {
		previous := last
		if !world.Eventually(most, func() bool {
			last = e.Current(leadership)
			return last != nil && last != previous && e.observed.Load() == last.Token
		}) {
			c.Violate("an election with a candidate has a leader", "%v after %s, the leader is %v and Observe shows token %d; want a new leader in both", most, event, last, e.observed.Load())
		}
	}
	first := launch(c, n, e.campaign(n))
	awaitNext("the first campaign", promptMax)
	second := launch(c, n, e.campaign(n))
	first.close()
	awaitNext("the leader stalled", takeoverMax)
	first.open()
	second.stop()
	awaitNext("the leader resigned", promptMax)
	first.stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	e.ReadEnd(ctx, c, n)
}
