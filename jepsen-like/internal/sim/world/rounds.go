package world

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	// maxRounds limits the rounds of one call of playRounds, and roundSteps the steps of each caller in a round.
	maxRounds, roundSteps = 12, 3
	// maxCallers is the largest number of callers in a round.
	maxCallers = 12
)

// round is a short period in which some callers use only a subset of a workload's calls. The full mix hides bugs,
// because one call prevents the state that another needs: while callers wait in Lock, TryLock never finds a free lock.
type round struct {
	subset mix.Subset
	// homes has the node of each caller.
	homes []string
	// together makes all callers start each step at the same instant.
	together bool
}

// drawRound returns a round whose callers share one node, or sometimes two.
func drawRound(random *rand.Rand, ids []string) *round {
	r := &round{subset: mix.Subset(random.Uint64()), together: random.IntN(3) > 0}
	first, nodes := random.IntN(len(ids)), 1+random.IntN(3)/2
	callers := []int{1, 2, 3, 4, 6, maxCallers}
	for i := range callers[random.IntN(len(callers))] {
		r.homes = append(r.homes, ids[(first+i%nodes)%len(ids)])
	}
	return r
}

// Choose returns the index of a random alternative, in proportion to the weights. In a round it ignores the weights,
// and draws from a subset that all callers share for the choice of that name.
func (c *Client) Choose(choice string, weights ...int) int {
	return c.subset.Choose(c.Random, choice, weights...)
}

// Pick is Choose for n alternatives of equal weight.
func (c *Client) Pick(choice string, n int) int {
	return c.subset.Pick(c.Random, choice, n)
}

// Role returns one of n roles. Outside a round, the client's number decides, so that every role has a client.
func (c *Client) Role(n int) int {
	if c.subset != 0 {
		return c.Pick("role", n)
	}
	return c.Process % n
}

// playRounds plays up to maxRounds rounds, numbered from first, with a pause before each. No step starts after ctx is done.
func (w *World) playRounds(ctx context.Context, load Workload, first int, pause time.Duration) {
	for number := first; number < first+maxRounds && Sleep(ctx, pause); number++ {
		r := drawRound(rand.New(rand.NewPCG(w.Run.Seed, uint64(10+number))), w.NodeIDs())
		var callers []*Client
		for i, home := range r.homes {
			c := w.NewClient(w.Run.Clients + number*maxCallers + i)
			c.Home, c.subset = home, r.subset
			callers = append(callers, c)
		}
		r.play(ctx, load, callers)
	}
}

func (r *round) play(ctx context.Context, load Workload, callers []*Client) {
	starts, steps := 1, roundSteps
	if r.together {
		starts, steps = roundSteps, 1
	}
	for range starts {
		var running sync.WaitGroup
		for _, c := range callers {
			running.Go(func() {
				for range steps {
					if !r.together {
						time.Sleep(c.UpTo(10 * time.Millisecond))
					}
					c.CheckTrees()
					if n := c.Node(c.Home); n != nil && ctx.Err() == nil {
						load.Step(c, c.Wrap(n))
					}
				}
			})
		}
		running.Wait()
	}
}
