package recipes

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// IDs is the workload of recipe.IDs. The clients of a node share a generator with small blocks, and
// now and then replace it.
type IDs struct {
	mu         sync.Mutex
	generators map[recipe.Node]*generator
	issued     map[int64]bool
	highest    int64
}

// generator is a recipe.IDs, whose next ID must be above floor. At first that is the highest ID of
// any generator, because later blocks have higher numbers.
type generator struct {
	*recipe.IDs
	floor int64
}

// NewIDs returns the workload of recipe.IDs.
func NewIDs() *IDs { return &IDs{generators: map[recipe.Node]*generator{}, issued: map[int64]bool{}} }

func idsPath() tree.Path { return tree.Path{"ids"} }

// generatorOn returns a node's generator and its floor. It creates one if size is not 0.
func (s *IDs) generatorOn(c *world.Client, n world.Node, size int) (*generator, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size > 0 || s.generators[n.Recipes()] == nil {
		created, err := recipe.NewIDs(n.Recipes(), idsPath(), max(size, 1))
		if err != nil {
			c.T.Error(err)
		}
		s.generators[n.Recipes()] = &generator{created, s.highest}
	}
	g := s.generators[n.Recipes()]
	return g, g.floor
}

// Step implements world.Workload.
func (s *IDs) Step(c *world.Client, n world.Node) {
	ctx, cancel := c.Timeout()
	defer cancel()
	if _, err := s.next(ctx, c, n, c.Choose("block size", 45, 1, 1, 1, 1, 1)); err != nil && !world.Expected(err) {
		c.Find("Next failed unexpectedly: %v", err)
	}
	time.Sleep(c.UpTo(200 * time.Millisecond))
}

// next takes an ID and checks it. size is as for generatorOn.
func (s *IDs) next(ctx context.Context, c *world.Client, n world.Node, size int) (int64, error) {
	g, floor := s.generatorOn(c, n, size)
	id, err := g.Next(ctx)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.issued[id] {
		c.Violate("IDs are unique", "%d was issued again; want a new ID", id)
	} else if id <= floor {
		c.Violate("a generator's IDs are positive and increase, and later blocks are higher", "Next returned %d; want more than %d", id, floor)
	}
	s.issued[id], g.floor, s.highest = true, max(g.floor, id), max(s.highest, id)
	return id, nil
}

// ReadBack requires that a new generator uses up its block before it reserves the next.
func (s *IDs) ReadBack(c *world.Client, n world.Node) {
	const size = 4
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s.generatorOn(c, n, size)
	for i := range int64(2 * size) {
		id, err := s.next(ctx, c, n, 0)
		reserved, _ := n.Tree().Get(idsPath())
		if want := id + size - 1 - i%size; err != nil || reserved.Value().Int() != want {
			c.Violate("IDs reserves one block at a time", "call %d on %s returned %d and the error %v, with IDs reserved up to %v; want up to %d", i+1, c.Home, id, err, reserved.Value(), want)
			return
		}
	}
}

// Check implements world.Workload.
func (s *IDs) Check() (findings []string, done int) { return nil, len(s.issued) }
