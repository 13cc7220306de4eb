package members

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// TestMembersChangeUnderWritesAndFaults randomly adds, removes, promotes and demotes members during
// partitions and restarts, and checks the same guarantees as TestPromisesHoldUnderRandomFaults.
func TestMembersChangeUnderWritesAndFaults(t *testing.T) {
	for seed := range uint64(tier.Pick(1, 2)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			tune := func(cfg *cluster.Config) {
				testcluster.WithToken(cfg)
				if seed%2 == 1 {
					cfg.SnapshotEntries, cfg.TrailingLogs = 5, 1
				}
			}
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				c := &churn{Virtual: v, random: rand.New(rand.NewPCG(seed, 3)), acknowledged: map[string]uint64{}, refused: map[string]error{}}
				c.run()
			})
		})
	}
}

// churn is the state of one run. Clients write to the initial members, and new nodes join through
// them. Any member but the first may be removed.
type churn struct {
	chaos
	// joined counts the nodes that have tried to join.
	joined int
	// leaving lists the members whose removal was requested, and may have failed.
	leaving []string
}

func (c *churn) run() {
	c.Leader()
	ctx, stop := context.WithCancel(c.T.Context())
	var clients sync.WaitGroup
	for _, id := range []string{"a", "b", "j1"} {
		random := rand.New(rand.NewPCG(c.random.Uint64(), 4))
		clients.Go(func() { c.write(ctx, id, 0, random) })
		clients.Go(func() { c.readLinearizably(ctx, id) })
	}
	for range tier.Pick(6, 15) {
		time.Sleep(time.Duration(c.random.IntN(1500)) * time.Millisecond)
		c.change()
		c.sweep()
	}
	c.heal()
	for len(c.leaving) > 0 {
		c.remove(c.leaving[0])
	}
	time.Sleep(10 * time.Second)
	c.sweep()
	stop()
	clients.Wait()
	c.check()
}

// change makes a random membership change or injects a network fault.
func (c *churn) change() {
	id := c.someone()
	ctx, cancel := context.WithTimeout(c.T.Context(), time.Duration(c.random.IntN(8000))*time.Millisecond)
	defer cancel()
	switch c.random.IntN(10) {
	case 0, 1, 2:
		c.admit(fmt.Sprint("j", c.joined+1))
	case 3:
		if id != "a" && len(c.Nodes) > 3 {
			c.remove(id)
		}
	case 4, 5:
		_ = c.Nodes[c.someone()].PromoteMember(ctx, id)
	case 6:
		_ = c.Nodes[c.someone()].DemoteMember(ctx, id)
	case 7:
		_ = c.Nodes[c.someone()].TransferLeadership(ctx, "")
	case 8:
		c.Net.Isolate(id)
	case 9:
		c.restart(id, time.Duration(c.random.IntN(3000))*time.Millisecond)
	}
	if c.random.IntN(3) == 0 {
		c.Net.HealAll()
	}
}

func (c *churn) someone() string {
	var open []string
	for _, id := range []string{"a", "b", "c", "j1", "j2", "j3", "j4", "j5", "j6"} {
		if c.Nodes[id] != nil {
			open = append(open, id)
		}
	}
	return open[c.random.IntN(len(open))]
}

// admit starts a node that joins once the network allows it.
func (c *churn) admit(id string) {
	if c.joined == 6 {
		return
	}
	c.Net.HealAll()
	c.joined++
	c.Join(id)
}

// restart restarts a node with its original configuration.
func (c *churn) restart(id string, pause time.Duration) {
	c.Stop(id)
	time.Sleep(pause)
	c.Net.HealAll()
	if id[0] == 'j' {
		c.Join(id)
	} else {
		c.Start(id)
	}
}

// remove removes a member. A failed call may still take effect, so the request is repeated at the
// end of the run.
func (c *churn) remove(id string) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 10*time.Second)
	defer cancel()
	err := c.Nodes["a"].RemoveMember(ctx, id)
	done := err == nil || errors.Is(err, cluster.ErrMajority)
	for i, other := range c.leaving {
		if other == id {
			c.leaving = append(c.leaving[:i], c.leaving[i+1:]...)
			break
		}
	}
	if !done {
		c.leaving = append(c.leaving, id)
	}
}

// sweep closes the nodes that have stopped because they were removed.
func (c *churn) sweep() {
	for id, node := range c.Nodes {
		err := node.Err()
		if err == nil {
			continue
		}
		if !errors.Is(err, cluster.ErrRemoved) {
			c.T.Errorf("%s has stopped by itself: %v", id, err)
		}
		c.Stop(id)
	}
}
