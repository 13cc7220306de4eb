package world

import (
	"context"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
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
	// seed determines the subsets.
	seed uint64
	// homes has the node of each caller.
	homes []string
	// together makes all callers start each step at the same instant.
	together bool
}

// drawRound returns a round whose callers share one node, or sometimes two.
func drawRound(random *rand.Rand, ids []string) *round {
	r := &round{seed: random.Uint64(), together: random.IntN(3) > 0}
	first, nodes := random.IntN(len(ids)), 1+random.IntN(3)/2
	callers := []int{1, 2, 3, 4, 6, maxCallers}
	for i := range callers[random.IntN(len(callers))] {
		r.homes = append(r.homes, ids[(first+i%nodes)%len(ids)])
	}
	return r
}

// subset returns the alternatives that the round allows, out of the n of a choice. At least half of all subsets have only one.
func (r *round) subset(choice string, n int) []int {
	hash := fnv.New64a()
	hash.Write([]byte(choice))
	random := rand.New(rand.NewPCG(r.seed, hash.Sum64()))
	return random.Perm(n)[:1+random.IntN(2)*random.IntN(n)]
}

// Choose returns the index of a random alternative, in proportion to the weights. In a round it ignores the weights,
// and draws from a subset that all callers share for the choice of that name.
func (c *Client) Choose(choice string, weights ...int) int {
	if c.round != nil {
		allowed := c.round.subset(choice, len(weights))
		return allowed[c.Random.IntN(len(allowed))]
	}
	total := 0
	for _, weight := range weights {
		total += weight
	}
	i := 0
	for draw := c.Random.IntN(total); draw >= weights[i]; i++ {
		draw -= weights[i]
	}
	return i
}

// Pick is Choose for n alternatives of equal weight.
func (c *Client) Pick(choice string, n int) int {
	return c.Choose(choice, slices.Repeat([]int{1}, n)...)
}

// Role returns one of n roles. Outside a round, the client's number decides, so that every role has a client.
func (c *Client) Role(n int) int {
	if c.round != nil {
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
			c.Home, c.round = home, r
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
					if n := c.Node(c.Home); n != nil && ctx.Err() == nil {
						load.Step(c, c.Wrap(n))
					}
				}
			})
		}
		running.Wait()
	}
}
