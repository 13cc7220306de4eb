package members

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestPromisesHoldUnderRandomFaults checks the guarantees while clients use all nodes. At random,
// links are cut, stalled, delayed and reset, and nodes stop or lose their disks. The first seed
// takes no snapshots, the others take them constantly, and the last has five nodes. The harness
// runs many more seeds.
func TestPromisesHoldUnderRandomFaults(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(1, 3)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			tune := func(cfg *cluster.Config) {
				if seed > 0 {
					cfg.SnapshotEntries, cfg.TrailingLogs = 5, 1
				}
			}
			nodes := 3
			if seed == 2 {
				nodes = 5
			}
			testcluster.Run(t, nodes, tune, func(t *testing.T, v *testcluster.Virtual) {
				c := &chaos{Virtual: v, random: rand.New(rand.NewPCG(seed, 1)), acknowledged: map[string]uint64{}, refused: map[string]error{}}
				c.run()
			})
		})
	}
}

// chaos is one run. It records the clients' results, to compare them with the final state.
type chaos struct {
	*testcluster.Virtual
	random *rand.Rand

	writesMu     sync.Mutex
	acknowledged map[string]uint64 // revisions by key
	refused      map[string]error  // certainly not applied
	// newest is the highest acknowledged revision.
	newest atomic.Uint64
}

func (c *chaos) run() {
	ctx, stop := context.WithCancel(c.T.Context())
	var clients sync.WaitGroup
	for _, peer := range c.Peers {
		for w := range 3 {
			random := rand.New(rand.NewPCG(c.random.Uint64(), 2))
			clients.Go(func() { c.write(ctx, peer.ID, w, random) })
		}
		clients.Go(func() { c.readLinearizably(ctx, peer.ID) })
		clients.Go(func() { c.readLocally(ctx, peer.ID) })
	}
	for range tier.Pick(6, 25) {
		time.Sleep(time.Duration(100+c.random.IntN(2500)) * time.Millisecond)
		c.fault()
	}
	c.heal()
	time.Sleep(10 * time.Second)
	stop()
	clients.Wait()
	c.check()
}

// write inserts unique keys, with random timeouts from milliseconds to an hour.
func (c *chaos) write(ctx context.Context, id string, w int, random *rand.Rand) {
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(time.Duration(random.IntN(tier.Pick(120, 40))) * time.Millisecond)
		node := c.Node(id)
		if node == nil {
			continue
		}
		limit := []time.Duration{8 * time.Millisecond, 3 * time.Second, time.Hour}[random.IntN(3)]
		attempt, cancel := context.WithTimeout(context.Background(), time.Duration(random.Int64N(int64(limit))))
		key := fmt.Sprintf("%s-%d-%d", id, w, i)
		revision, err := node.Insert(attempt, tree.Path{"keys", key}, i)
		cancel()
		c.recordWrite(key, revision, err)
		if item, ok := node.Tree().Get(tree.Path{"keys", key}); err == nil && (!ok || item.Modified() != revision) {
			c.T.Errorf("%s does not see its own write of %s", id, key)
		}
	}
}

func (c *chaos) recordWrite(key string, revision uint64, err error) {
	c.writesMu.Lock()
	defer c.writesMu.Unlock()
	switch {
	case err == nil:
		c.acknowledged[key] = revision
		c.newest.Store(max(c.newest.Load(), revision))
	case errors.Is(err, cluster.ErrExists):
		c.T.Errorf("%s was inserted twice: %v", key, err)
	case !errors.Is(err, cluster.ErrOutcomeUnknown):
		c.refused[key] = err
	}
}

func (c *chaos) readLinearizably(ctx context.Context, id string) {
	for ; ctx.Err() == nil; time.Sleep(tier.Pick[time.Duration](40, 7) * time.Millisecond) {
		node, before := c.Node(id), c.newest.Load()
		if node == nil {
			continue
		}
		attempt, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		read, err := node.Read(attempt)
		cancel()
		if err == nil && read.Revision() < before {
			c.T.Errorf("a read on %s was at revision %d, and %d was acknowledged before", id, read.Revision(), before)
		}
	}
}

func (c *chaos) readLocally(ctx context.Context, id string) {
	var last *cluster.Node
	var seen uint64
	for ; ctx.Err() == nil; time.Sleep(tier.Pick[time.Duration](20, 3) * time.Millisecond) {
		node := c.Node(id)
		if node == nil {
			continue
		}
		revision := node.Tree().Revision()
		if node == last && revision < seen {
			c.T.Errorf("%s went back from revision %d to %d", id, seen, revision)
		}
		last, seen = node, revision
	}
}

// fault injects a random node or link fault, biased toward the leader.
func (c *chaos) fault() {
	victim, other := c.anyone(), c.anyone()
	if leader, ok := c.Nodes[victim].Leader(); ok && c.random.IntN(2) == 0 {
		victim = leader
	}
	switch c.random.IntN(10) {
	case 0, 1:
		c.Net.Isolate(victim)
	case 2:
		c.Net.Cut(victim, other)
	case 3:
		c.Net.Hold(victim, other)
	case 4, 5:
		c.Net.HealAll()
	case 6:
		c.Net.Reset(victim, other)
	case 7:
		c.Net.Delay(victim, other, time.Duration(c.random.IntN(400))*time.Millisecond)
	case 8:
		c.restart(victim, time.Duration(c.random.IntN(5000))*time.Millisecond)
	case 9:
		if c.othersAreReady(victim) {
			delete(c.Disks, victim) // the running node keeps the disk until it stops
			c.restart(victim, time.Duration(c.random.IntN(5000))*time.Millisecond)
		}
	}
}

// othersAreReady reports whether all other members are ready, so that id can safely lose its disk.
// The cluster cannot recover if a quorum does.
func (c *chaos) othersAreReady(id string) bool {
	for _, peer := range c.Peers {
		if peer.ID != id && !c.Nodes[peer.ID].Status().Ready {
			return false
		}
	}
	return true
}

func (c *chaos) anyone() string { return c.Peers[c.random.IntN(len(c.Peers))].ID }

func (c *chaos) restart(id string, pause time.Duration) {
	node := c.Take(id)
	if c.random.IntN(2) == 0 {
		c.Net.Crash(id)
	}
	node.Close()
	if err := node.Err(); err != nil {
		c.T.Errorf("%s had stopped by itself: %v", id, err)
	}
	time.Sleep(pause)
	c.Start(id)
}

func (c *chaos) heal() {
	c.Net.HealAll()
	for _, from := range c.Peers {
		for _, to := range c.Peers {
			c.Net.Delay(from.ID, to.ID, 0)
		}
	}
}

func (c *chaos) check() {
	for id, node := range c.Nodes {
		if _, err := node.Set(testcluster.Within(c.T, time.Minute), tree.Path{"healed", id}, 1); err != nil {
			c.T.Errorf("%s takes no write when all is healed: %v", id, err)
		}
	}
	c.Converged()
	keys, _ := c.Node(c.Leader()).Tree().Get(tree.Path{"keys"})
	for key, revision := range c.acknowledged {
		if item, ok := keys.Child(key); !ok || item.Modified() != revision {
			c.T.Errorf("%s, acknowledged at revision %d, is lost", key, revision)
		}
	}
	for key, err := range c.refused {
		if _, ok := keys.Child(key); ok {
			c.T.Errorf("%s was refused, and is there: %v", key, err)
		}
	}
	if len(c.acknowledged) < tier.Pick(100, 500) {
		c.T.Errorf("only %d writes were acknowledged: the run says nothing", len(c.acknowledged))
	}
}
