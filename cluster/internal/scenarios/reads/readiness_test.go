package reads

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// balanced is the network of a mirror that reaches the members only through a TCP load balancer,
// which takes them in turn and checks no health.
type balanced struct {
	transport.Network
	balancer transport.Network
	backends []string
	dials    atomic.Int64
}

func (b *balanced) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address != "balancer:7000" {
		return b.Network.Dial(ctx, address)
	}
	return b.balancer.Dial(ctx, b.backends[int(b.dials.Add(1)-1)%len(b.backends)]+":7000")
}

// openBalancedMirror opens a mirror whose feed and requests reach different members.
func openBalancedMirror(t *testing.T, c *clustertest.Cluster, backends []string) (m *cluster.Node, requests string) {
	t.Helper()
	cfg := scenarios.MirrorConfig(c, "mirror")
	network := &balanced{Network: cfg.Network, balancer: c.Network().Host("balancer"), backends: backends}
	cfg.Join, cfg.Network = []string{"balancer:7000"}, network
	for _, id := range c.IDs() {
		c.Network().Cut("mirror", id)
	}
	m, err := cluster.Open(testcluster.Within(t, 2*time.Second), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	if requests = backends[int(network.dials.Load()-1)%len(backends)]; requests == m.Status().Upstream {
		t.Fatalf("the feed and the requests both reach %s", requests)
	}
	return m, requests
}

// expectReadiness checks that the nodes keep the given readiness for the given time.
func expectReadiness(t *testing.T, want bool, d time.Duration, nodes ...*cluster.Node) {
	t.Helper()
	for began := time.Now(); time.Since(began) <= d; time.Sleep(100 * time.Millisecond) {
		for _, node := range nodes {
			if s := node.Status(); s.Ready != want {
				t.Fatalf("after %v, %s has Ready %t: %v", time.Since(began), s.ID, s.Ready, s.NotReady)
			}
		}
	}
}

// expectServing checks that node is ready, and completes a write and a linearizable read within d.
func expectServing(t *testing.T, node *cluster.Node, d time.Duration) {
	t.Helper()
	ctx := testcluster.Within(t, d)
	_, writeErr := node.Apply(ctx, cluster.Add(tree.Path{"served"}, 1))
	_, readErr := node.Read(ctx)
	if err := errors.Join(writeErr, readErr, node.Status().NotReady); err != nil {
		t.Fatal(err)
	}
}

func TestBalancedMirrorLeavesACutOffRelay(t *testing.T) {
	for name, fault := range map[string]func(c *clustertest.Cluster, id string){
		"no quorum": func(c *clustertest.Cluster, id string) { c.Partition(id) },
		"paused":    (*clustertest.Cluster).Pause,
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				// With two backends, a mirror that reopened both connections would get the same pair again.
				m, requests := openBalancedMirror(t, c, c.Followers())
				fault(c, requests)
				c.Advance(6 * time.Second)
				if name == "no quorum" || m.Status().Ready {
					expectServing(t, m, time.Second)
				}
				c.Advance(15 * time.Second)
				expectServing(t, m, time.Second)
				expectReadiness(t, true, time.Minute, m)
			}, scenarios.AcceptMirrors)
		})
	}
}

func TestBalancedMirrorSurvivesARollingRestart(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m, _ := openBalancedMirror(t, c, c.IDs())
		for i := range 8 {
			c.Advance(time.Duration(i+1) * 1100 * time.Millisecond) // some restarts meet a search for a better member
			id := m.Status().Upstream
			c.Node(id).Close()
			if _, err := m.Apply(testcluster.Within(t, 500*time.Millisecond), cluster.Add(tree.Path{"n"}, 1)); err != nil {
				t.Fatalf("restart %d: %v", i, err)
			}
			c.Restart(id)
		}
	}, scenarios.AcceptMirrors)
}

func TestMemberWithASlowDiskIsNotReadyAndLosesItsMirror(t *testing.T) {
	tier.Long(t)
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				m := scenarios.OpenMirrorOn(t, c, "mirror")
				slow := m.Status().Upstream
				healthy := slices.DeleteFunc(c.Followers(), func(id string) bool { return id == slow })[0]
				if role == "leader" {
					if err := c.Node(slow).TransferLeadership(t.Context(), slow); err != nil {
						t.Fatal(err)
					}
					expectServing(t, c.Node(slow), time.Second)
				}
				c.SlowDisk(slow, 15*time.Second)
				defer scenarios.KeepWriting(t, c.Node(healthy))()
				c.Advance(8 * time.Second)
				if s := c.Node(slow).Status(); s.Ready || s.Staleness < 7*time.Second || m.Status().Upstream == slow {
					t.Fatalf("the mirror follows %s, and the slow member reports %+v", m.Status().Upstream, s)
				}
				if _, err := c.Node(slow).ReadWithin(testcluster.Within(t, time.Second), 3*time.Second); err == nil {
					t.Error("the slow member serves a read within 3 s")
				}
				expectServing(t, m, time.Second)
				expectReadiness(t, false, tier.Pick(20*time.Second, time.Minute), c.Node(slow))
				expectReadiness(t, true, tier.Pick(20*time.Second, time.Minute), m, c.Node(healthy))
				c.SlowDisk(slow, 0)
				c.Advance(35 * time.Second)
				expectServing(t, c.Node(slow), time.Second)
			}, scenarios.AcceptMirrors)
		})
	}
}

// Between two writes the member is current, but the next write would take as long.
func TestSlowDiskCountsBetweenRareWrites(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, slow := c.Node(c.Leader()), c.Followers()[0]
		scenarios.MustApply(t, leader, cluster.Add(tree.Path{"n"}, 1)) // opens the session
		c.Advance(time.Second)
		c.SlowDisk(slow, 15*time.Second)
		scenarios.MustApply(t, leader, cluster.Add(tree.Path{"n"}, 1))
		c.Advance(6 * time.Second)
		expectReadiness(t, false, 20*time.Second, c.Node(slow))
		c.Advance(40 * time.Second) // the leader has sent the entry twice
		expectReadiness(t, true, time.Second, c.Node(slow))
	})
}

// Reads still succeed on the leader, because they need no disk.
func TestNoNodeIsReadyWhileAQuorumHasSlowDisks(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m, leader := scenarios.OpenMirrorOn(t, c, "mirror"), c.Node(c.Leader())
		for _, id := range c.Followers() {
			c.SlowDisk(id, 15*time.Second)
		}
		defer scenarios.KeepWriting(t, leader)()
		c.Advance(7 * time.Second)
		expectReadiness(t, false, time.Minute, m, c.Node("a"), c.Node("b"), c.Node("c"))
		if s := m.Status(); !errors.Is(s.NotReady, cluster.ErrNotReady) || s.Leader == "" {
			t.Errorf("the mirror has given up its leader, and with it its locks: %+v", s)
		}
	}, scenarios.AcceptMirrors)
}

func TestBusyNodesStayReady(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m := scenarios.OpenMirrorOn(t, c, "mirror")
		for _, id := range c.IDs() {
			c.SlowDisk(id, 800*time.Millisecond)
			c.Lag(id, 100*time.Millisecond)
			c.Network().Delay(id, "mirror", 200*time.Millisecond)
		}
		for _, node := range []*cluster.Node{m, c.Node("a"), c.Node("b")} {
			defer scenarios.KeepWriting(t, node)()
		}
		expectReadiness(t, true, time.Minute, m, c.Node("a"), c.Node("b"), c.Node("c"))
	}, scenarios.AcceptMirrors)
}

func TestMirrorLeavesASlowFeed(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m, leader := scenarios.OpenMirrorOn(t, c, "mirror"), c.Node(c.Leader())
		first := m.Status().Upstream
		scenarios.LimitBandwidth(c, first, "mirror", 8<<10)
		for i := range 90 { // twice as much as the feed carries
			scenarios.MustApply(t, leader, cluster.Put(tree.Path{"text"}, strings.Repeat(string(rune('a'+i%26)), 4<<10)))
			c.Advance(250 * time.Millisecond)
			behind := time.Duration(leader.Tree().Revision()-m.Tree().Revision()) * 250 * time.Millisecond
			if s := m.Status(); behind > max(s.Staleness, 2*time.Second) || behind > 5*time.Second && s.Ready {
				t.Fatalf("the mirror is %v behind, and reports %+v", behind, s)
			}
		}
		if expectServing(t, m, time.Second); m.Status().Upstream == first {
			t.Error("the mirror has not moved")
		}
	}, scenarios.AcceptMirrors)
}

// The write holds up the mirror's probes, and each move starts it over.
func TestLongWriteCompletesOnALaggingMirror(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m := scenarios.OpenMirrorOn(t, c, "mirror")
		for _, id := range c.IDs() {
			scenarios.LimitBandwidth(c, "mirror", id, 40<<10) // for longer than the transport's idle timeout
		}
		if _, err := m.Put(testcluster.Within(t, 3*time.Minute), tree.Path{"text"}, strings.Repeat("x", 900<<10)); err != nil {
			t.Fatal(err)
		}
	}, scenarios.AcceptMirrors)
}

func TestMirrorGetsASnapshotFromMembersThatAreShortOfMemory(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		scenarios.MustApply(t, c.Node("a"), cluster.Put(tree.Path{"text"}, strings.Repeat("x", 900<<10)))
		defer scenarios.Inside(c.Node("a")).OccupyAccount(-c.Node("a").WorkMemory().Limit)()
		scenarios.LimitBandwidth(c, "a", "mirror", 100<<10)
		m, err := cluster.Open(testcluster.Within(t, time.Minute), scenarios.MirrorConfig(c, "mirror"))
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		expectServing(t, m, time.Second)
	}, scenarios.AcceptMirrors)
}

// Raft never completes a future that is pending when it shuts down, and the test's bubble reports the waiter.
func TestLeaderClosedOnAStalledDiskLeavesNoGoroutine(t *testing.T) {
	tier.Long(t)
	for i := range 8 {
		clustertest.Run(t, 1+2*(i%2), func(t *testing.T, c *clustertest.Cluster) {
			leader := c.Node(c.Leader())
			scenarios.MustApply(t, leader, cluster.Add(tree.Path{"n"}, 1))
			c.SlowDisk(c.Leader(), time.Minute)
			for range 3 + 5*i {
				_, _ = leader.Apply(testcluster.Within(t, 200*time.Millisecond), cluster.Add(tree.Path{"n"}, 1))
			}
			leader.Close()
			c.Advance(tier.Pick(3*time.Minute, 10*time.Minute))
		})
	}
}

// The leader reaches only one follower, so every commit needs its own disk.
func TestLeaderWithASlowDiskYieldsToAQuorumThatItCannotReach(t *testing.T) {
	for _, exists := range []bool{true, false} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			leader, near, far := c.Leader(), c.Followers()[0], c.Followers()[1]
			scenarios.Must(c.Node(near).Put(t.Context(), tree.Path{"x"}, 0))
			if exists {
				c.Network().Cut(leader, far)
				c.Network().Cut(far, leader)
			} else {
				c.Kill(far)
			}
			term := c.Node(near).Status().Term
			c.SlowDisk(leader, 15*time.Second)
			began := time.Now()
			_, err := c.Node(near).Put(testcluster.Within(t, time.Minute), tree.Path{"x"}, 1)
			took, elected := time.Since(began), c.Node(near).Status().Term > term
			if err != nil || elected != exists || exists && took > 10*time.Second {
				t.Errorf("with another quorum: %v; the write took %v and gave %v; new term: %v", exists, took, err, elected)
			}
			c.SlowDisk(leader, 0)
			c.Advance(time.Minute)
		})
	}
}
