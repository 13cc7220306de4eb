package overload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

const ttl = 15 * time.Second

// hold gives a node a lock and an ephemeral item. The result reports an error unless the node still has both.
func hold(t *testing.T, c *clustertest.Cluster, id string) (expectHeld func()) {
	node, item := c.Node(id), tree.Path{"instances", id}
	held := scenarios.Must(scenarios.Must(recipe.NewMutex(node, tree.Path{"locks", id}, ttl)).Lock(t.Context()))
	scenarios.MustApply(t, node, cluster.Put(item, true), cluster.Ephemeral(item, ttl))
	return func() {
		t.Helper()
		_, exists := scenarios.Must(node.Read(t.Context())).Get(item)
		if lost := context.Cause(held.Context()); lost != nil || !exists {
			t.Errorf("%s has its ephemeral item: %v; its lock has ended with %v", id, exists, lost)
		}
	}
}

// serve makes each node write and read once a second, and reports the calls that take longer than 10 s.
func serve(t *testing.T, c *clustertest.Cluster, length time.Duration, ids ...string) {
	var calls sync.WaitGroup
	for began := time.Now(); time.Since(began) < length; time.Sleep(time.Second) {
		for _, id := range ids {
			calls.Go(func() {
				if _, err := c.Node(id).Apply(testcluster.Within(t, 10*time.Second), cluster.Add(tree.Path{"n"}, 1)); err != nil {
					t.Errorf("write on %s: %v", id, err)
				}
			})
			calls.Go(func() {
				if _, err := c.Node(id).Read(testcluster.Within(t, 10*time.Second)); err != nil {
					t.Errorf("read on %s: %v", id, err)
				}
			})
		}
	}
	calls.Wait()
}

func termOf(c *clustertest.Cluster, id string) uint64 { return c.Node(id).Status().Term }

func TestOverloadedClusterKeepsItsLeaderLocksAndSessions(t *testing.T) {
	tier.Long(t)
	for _, queue := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond} {
		for _, busy := range []struct {
			name string
			// Of the leader and its two followers, those from first to last are overloaded.
			first, last int
			elections   uint64
		}{{"all", 0, 2, 0}, {"followers", 1, 2, 1}, {"leader and follower", 0, 1, 1}, {"leader", 0, 0, 1}} {
			t.Run(fmt.Sprint(busy.name, "/", queue), func(t *testing.T) {
				runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
					ids := slices.Insert(c.Followers(), 0, c.Leader())
					for _, id := range ids {
						defer hold(t, c, id)()
					}
					term := termOf(c, ids[0])
					q.set(queue, ids[busy.first:busy.last+1]...)
					serve(t, c, 35*time.Second, ids...)
					allowed := busy.elections
					// The idle successor needs an overloaded member's vote. Without polling, a request on a new
					// connection waits about five times in that member's queue, so the first attempt can time out.
					if busy.name == "leader and follower" && 5*queue > cluster.DefaultElectionTimeout {
						allowed++
					}
					if elections := termOf(c, ids[0]) - term; elections > allowed {
						t.Errorf("%d elections, want at most %d", elections, allowed)
					}
				})
			})
		}
	}
}

func TestLeaderThatAloneIsOverloadedHandsOver(t *testing.T) {
	for _, queue := range []time.Duration{100 * time.Millisecond, 400 * time.Millisecond, time.Second} {
		runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
			leader, followers := c.Leader(), c.Followers()
			q.set(queue, leader)
			serve(t, c, 30*time.Second, followers...)
			if now, _ := c.Node(followers[0]).Leader(); now == leader {
				t.Errorf("%s still leads with a queue of %v", leader, queue)
			}
		})
	}
}

func TestOverloadedMemberReconnectsAndPollsTheOthers(t *testing.T) {
	runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
		id := c.Followers()[0]
		// A dial and its handshake wait once each, and so take longer than the configured timeout.
		q.set(transport.DefaultHandshakeTimeout*2/3, id)
		time.Sleep(ttl)
		for _, other := range c.IDs() {
			c.Network().Reset(id, other)
		}
		time.Sleep(ttl)
		for _, report := range c.Node(id).Survey(t.Context()) {
			if report.Err != nil {
				t.Error(report.Err)
			}
		}
	})
}

// awaitSuccessor returns the time until a follower can write again.
func awaitSuccessor(t *testing.T, c *clustertest.Cluster, follower string) time.Duration {
	began := time.Now()
	if _, err := c.Node(follower).Set(testcluster.Within(t, time.Minute), tree.Path{"probe"}, true); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestOverloadedSurvivorsElectASuccessorAndKeepTheirLocks(t *testing.T) {
	for name, fail := range map[string]func(c *clustertest.Cluster, id string){
		"killed": (*clustertest.Cluster).Kill,
		"frozen": (*clustertest.Cluster).Pause,
	} {
		t.Run(name, func(t *testing.T) {
			runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
				leader, followers := c.Leader(), c.Followers()
				for _, id := range followers {
					defer hold(t, c, id)()
				}
				q.set(100*time.Millisecond, c.IDs()...)
				time.Sleep(5 * time.Second)
				fail(c, leader)
				if took := awaitSuccessor(t, c, followers[0]); took > 10*time.Second {
					t.Errorf("the failover took %v", took)
				}
				serve(t, c, ttl, followers...)
			})
		})
	}
}

func TestPastOverloadDoesNotSlowAFailover(t *testing.T) {
	runQueued(t, func(t *testing.T, c *clustertest.Cluster, q *queues) {
		q.set(600*time.Millisecond, c.IDs()...)
		time.Sleep(5 * time.Second)
		q.set(0, c.IDs()...)
		c.Advance(4 * time.Second)
		follower := c.Followers()[0]
		c.Partition(c.Leader())
		if took := awaitSuccessor(t, c, follower); took > 2500*time.Millisecond {
			t.Errorf("the failover took %v", took)
		}
	})
}

func TestLeaderWhoseMessagesStallBrieflyStays(t *testing.T) {
	runQueued(t, func(t *testing.T, c *clustertest.Cluster, _ *queues) {
		leader := c.Leader()
		term := termOf(c, leader)
		for range 10 {
			c.Pause(leader)
			time.Sleep(600 * time.Millisecond)
			c.Resume(leader)
			time.Sleep(2 * time.Second)
		}
		if c.Leader() != leader || termOf(c, leader) != term {
			t.Errorf("%s leads in term %d, want %s in term %d", c.Leader(), termOf(c, leader), leader, term)
		}
	})
}
