package world

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/load/mix"
)

// Client runs operations sequentially.
type Client struct {
	*World
	// Process is the client's number in the history. It changes after each unknown outcome.
	Process int
	// Home is the ID of the node that the client prefers.
	Home string
	// Random is the client's own source. See Fork for concurrent use.
	Random *rand.Rand
	// subset is zero unless the client is a caller of a round.
	subset mix.Subset
}

// work runs the workload's operations until ctx is done.
func (c *Client) work(ctx context.Context, load Workload) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(c.Random.IntN(25)) * time.Millisecond)
		if n := c.AnyNode(); n != nil {
			load.Step(c, n)
		}
	}
}

// AnyNode returns the client's home node or a random one, or nil if that node is down.
func (c *Client) AnyNode() Node {
	id := c.Home
	if c.Random.IntN(2) == 0 {
		ids := c.NodeIDs()
		id = ids[c.Random.IntN(len(ids))]
	}
	c.CheckTrees()
	if n := c.Node(id); n != nil {
		return c.Wrap(n)
	}
	return nil
}

// IsLast reports whether the client's home is the last node, which is a mirror if there are any.
func (c *Client) IsLast() bool { return c.Home == c.NodeIDs()[len(c.NodeIDs())-1] }

// Timeout returns a context with a random timeout of up to 12 ms, 150 ms or 3 s.
func (c *Client) Timeout() (context.Context, context.CancelFunc) {
	limit := []time.Duration{12 * time.Millisecond, 150 * time.Millisecond, 3 * time.Second, 3 * time.Second}[c.Random.IntN(4)]
	return context.WithTimeout(context.Background(), time.Duration(c.Random.Int64N(int64(limit))))
}

// Now returns a unique logical timestamp.
func (c *Client) Now() int64 { return c.Instant.Add(1) }

// NextProcess gives the client a new process number.
func (c *Client) NextProcess() { c.Process += 1000 }

// AnyID returns the ID of a random node, which may be down.
func (c *Client) AnyID() string { return c.NodeIDs()[c.Random.IntN(len(c.NodeIDs()))] }

// Fork returns a copy of the client that may be used on any number of goroutines.
func (c *Client) Fork() *Client {
	forked := *c
	forked.Random = rand.New(&lockedSource{source: rand.NewPCG(c.Random.Uint64(), 0)})
	return &forked
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// UpTo returns a random duration below most.
func (c *Client) UpTo(most time.Duration) time.Duration {
	return time.Duration(c.Random.Int64N(int64(most)))
}

// NewClient returns a client. Its home is a mirror if there are any.
func (w *World) NewClient(number int) *Client {
	homes := w.MirrorIDs
	if len(homes) == 0 {
		homes = w.NodeIDs()
	}
	return &Client{
		World: w, Process: number, Home: homes[number%len(homes)],
		Random: rand.New(rand.NewPCG(w.Run.Seed, uint64(100+number))),
	}
}
