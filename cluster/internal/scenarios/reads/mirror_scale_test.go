package reads

import (
	"context"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

const (
	scaleToken = "scale"
	// scaleLatency is the delay between a mirror and a member, the same as between members.
	scaleLatency = 500 * time.Microsecond
	// scaleRebalance is longer than the time after which every mirror looks for a better member.
	scaleRebalance = 65 * time.Second
	// scaleWave is a number of simultaneous starts that stays within a member's limit of pending
	// handshakes. A mirror beyond that limit is rejected, and may follow the leader until it rebalances.
	scaleWave = 100
)

func withScaleToken(cfg *cluster.Config) { cfg.MirrorToken = scaleToken }

// openManyMirrors opens n mirrors, each on its own host. wave of them start at the same instant.
func openManyMirrors(t *testing.T, c *clustertest.Cluster, n, wave int) []*cluster.Node {
	t.Helper()
	mirrors := make([]*cluster.Node, n)
	var opening sync.WaitGroup
	for i := range mirrors {
		host := fmt.Sprint("mirror-", i)
		cfg := cluster.Config{Mirror: true, ID: host, MirrorToken: scaleToken, Network: c.Network().Host(host)}
		for _, id := range c.IDs() {
			cfg.Join = append(cfg.Join, id+":7000")
			c.Network().Delay(host, id, scaleLatency)
			c.Network().Delay(id, host, scaleLatency)
		}
		opening.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var err error
			if mirrors[i], err = cluster.Open(ctx, cfg); err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { mirrors[i].Close() })
		})
		if (i+1)%wave == 0 {
			opening.Wait()
		}
	}
	if opening.Wait(); t.Failed() {
		t.FailNow()
	}
	return mirrors
}

// mirrorsByUpstream counts the mirrors of each member.
func mirrorsByUpstream(mirrors []*cluster.Node) map[string]int {
	counts := make(map[string]int)
	for _, m := range mirrors {
		counts[m.Status().Upstream]++
	}
	return counts
}

// expectSpreadOverFollowers checks that two followers share all mirrors. Each mirror chooses at random, so
// the limit is 5 standard deviations, which a correct choice exceeds less than once in a million runs.
func expectSpreadOverFollowers(t *testing.T, c *clustertest.Cluster, mirrors []*cluster.Node) {
	t.Helper()
	counts, followers, n := mirrorsByUpstream(mirrors), c.Followers(), float64(len(mirrors))
	first, second := counts[followers[0]], counts[followers[1]]
	if first+second != len(mirrors) || math.Abs(float64(first)-n/2) > 5*math.Sqrt(n)/2 {
		t.Errorf("the mirrors follow %v, want about half on each of %v", counts, followers)
	}
}

func TestManyMirrorsConvergeThroughLeaderChanges(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, root := t.Context(), tree.Path{"writes"}
		term := c.Node(c.Leader()).Status().Term
		n := tier.Pick(30, 1000)
		mirrors := openManyMirrors(t, c, n, n)
		if now := c.Node(c.Leader()).Status().Term; now != term {
			t.Errorf("the term rose from %d to %d while the mirrors started", term, now)
		}
		if n <= scaleWave {
			expectSpreadOverFollowers(t, c, mirrors)
		}

		// Every write adds one item, so a watch without gaps has one event for each.
		events := make([]atomic.Int64, len(mirrors))
		for i, m := range mirrors {
			go func() {
				var last uint64
				for event, err := range m.Watch(ctx, tree.Subtree(root), cluster.EveryChange(), cluster.OnlyChanges()) {
					switch {
					case ctx.Err() != nil:
						return
					case err != nil || event.Reset || !event.Synced && event.Revision <= last:
						t.Errorf("mirror %d: revision %d after %d, reset %t, error %v", i, event.Revision, last, event.Reset, err)
						return
					case !event.Synced:
						events[i].Add(1)
					}
					last = event.Revision
				}
			}()
		}
		c.Advance(time.Millisecond)

		// Insert fails if a retry is applied twice.
		const writers = 4
		var writing sync.WaitGroup
		var stop atomic.Bool
		var written atomic.Int64
		for first := range writers {
			writing.Go(func() {
				for i := first; !stop.Load() && ctx.Err() == nil; i += writers {
					at := tree.Path{root[0], fmt.Sprint("w", i)}
					_, err := mirrors[i%len(mirrors)].Insert(ctx, at, i)
					if c.Wrote(at, i, err); err != nil {
						t.Errorf("write %d: %v", i, err)
						return
					}
					written.Add(1)
					time.Sleep(250 * time.Millisecond)
				}
			})
		}
		// A transfer makes the leader a member that has mirrors, so the kill after it disconnects them.
		for round := range tier.Pick(2, 3) {
			before := written.Load()
			if err := c.Node(c.Leader()).TransferLeadership(ctx, busiestFollower(c, mirrors)); err != nil {
				t.Fatal(err)
			}
			c.Advance(time.Second)
			leader := c.Leader()
			if mirrorsByUpstream(mirrors)[leader] == 0 {
				t.Fatalf("round %d: the leader has no mirror to lose", round)
			}
			c.Kill(leader)
			c.Advance(5 * time.Second)
			c.Restart(leader)
			c.Advance(3 * time.Second)
			if written.Load() == before {
				t.Errorf("round %d: no write succeeded", round)
			}
		}
		stop.Store(true)
		writing.Wait()

		c.NothingLost()
		want := c.Converged()
		c.Advance(5 * time.Second)
		for i, m := range mirrors {
			status := m.Status()
			if !status.Ready || status.Revision != want.Revision() || status.Digest != want.Digest() || events[i].Load() != written.Load() {
				t.Fatalf("mirror %d has %d events and status %+v, want %d events and revision %d", i, events[i].Load(), status, written.Load(), want.Revision())
			}
		}
		c.Advance(scaleRebalance)
		expectSpreadOverFollowers(t, c, mirrors)
		if reports := c.Node(c.Leader()).Mirrors(ctx); len(reports) != len(mirrors) {
			t.Errorf("the members report %d mirrors, want %d", len(reports), len(mirrors))
		}
		t.Logf("%d mirrors saw %d writes in %d terms, and follow %v", len(mirrors), written.Load(), c.Node(c.Leader()).Status().Term-term+1, mirrorsByUpstream(mirrors))
	}, withScaleToken)
}

// busiestFollower returns the follower that has more mirrors.
func busiestFollower(c *clustertest.Cluster, mirrors []*cluster.Node) string {
	counts, followers := mirrorsByUpstream(mirrors), c.Followers()
	if counts[followers[1]] > counts[followers[0]] {
		return followers[1]
	}
	return followers[0]
}

// sendMeter counts what one member sends. A message is one write to a connection.
type sendMeter struct{ messages, bytes atomic.Int64 }

// sendRate is a reading of a sendMeter, divided by a number of writes or seconds.
type sendRate struct{ messages, bytes float64 }

// take resets the meter, and returns its reading divided by n.
func (m *sendMeter) take(n int) sendRate {
	return sendRate{float64(m.messages.Swap(0)) / float64(n), float64(m.bytes.Swap(0)) / float64(n)}
}

type meteredNetwork struct {
	transport.Network
	meter *sendMeter
}

func (n meteredNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return meteredConn{conn, n.meter}, nil
}

func (n meteredNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	listener, err := n.Network.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	return meteredListener{listener, n.meter}, nil
}

type meteredListener struct {
	net.Listener
	meter *sendMeter
}

func (l meteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return meteredConn{conn, l.meter}, nil
}

type meteredConn struct {
	net.Conn
	meter *sendMeter
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.meter.messages.Add(1)
	c.meter.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// writeInTurn makes writes of 128 bytes on the nodes in turn, with the given number of concurrent writers.
func writeInTurn(t *testing.T, nodes []*cluster.Node, writers, writes int) {
	var writing sync.WaitGroup
	for first := range writers {
		writing.Go(func() {
			for i := first; i < writes; i += writers {
				value := fmt.Sprintf("%0128d", time.Now().UnixNano()) // the value differs, so the write is a change
				if _, err := nodes[i%len(nodes)].Put(t.Context(), tree.Path{"bench", fmt.Sprint("key-", i)}, value); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writing.Wait()
}

// TestLeaderTrafficDoesNotGrowWithMirrors logs what the leader and the busier follower send. The slow tier
// gives the table for 10, 100 and 1,000 mirrors:
//
//	SLOW_TESTS=1 go test ./cluster/internal/scenarios/reads -run TestLeaderTrafficDoesNotGrowWithMirrors -v
func TestLeaderTrafficDoesNotGrowWithMirrors(t *testing.T) {
	tier.Long(t)
	const concurrent, idleSeconds = 64, 10
	loads := []struct {
		name            string
		onMirrors       bool
		writers, writes int
	}{
		{"1 writer on the leader", false, 1, 64},
		{"1 writer on mirrors", true, 1, 64},
		{"64 writers on the leader", false, concurrent, 256},
		{"64 writers on mirrors", true, concurrent, 256},
		{name: "idle, per second"},
	}
	var table strings.Builder
	columns := tabwriter.NewWriter(&table, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(columns, "mirrors\tload\tleader's messages\tbytes\tfollower's mirrors\tmessages\tbytes\t")
	// atFewest has the leader's rates with the first number of mirrors, by load.
	atFewest := make(map[string]sendRate)
	for _, n := range tier.Pick([]int{10, 30}, []int{10, 100, 1000}) {
		meters := map[string]*sendMeter{"a": {}, "b": {}, "c": {}}
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			mirrors := openManyMirrors(t, c, n, scaleWave)
			expectSpreadOverFollowers(t, c, mirrors)
			leader, follower := c.Leader(), busiestFollower(c, mirrors)
			served := mirrorsByUpstream(mirrors)[follower]
			// The first write of a mirror opens a connection and a session, which is not to be counted.
			writing := mirrors[:min(n, concurrent)]
			writeInTurn(t, writing, concurrent, concurrent)
			for _, load := range loads {
				c.Advance(time.Second)
				meters[leader].take(1)
				meters[follower].take(1)
				per, nodes := load.writes, []*cluster.Node{c.Node(leader)}
				if load.onMirrors {
					nodes = writing
				}
				writeInTurn(t, nodes, load.writers, load.writes)
				if load.writes == 0 {
					per = idleSeconds
					c.Advance(idleSeconds * time.Second)
				} else {
					last := c.Node(leader).Tree().Revision()
					for _, mirror := range mirrors {
						if _, err := mirror.ReadAt(testcluster.Within(t, time.Second), last); err != nil {
							t.Fatal(err)
						}
					}
				}
				sent, relayed := meters[leader].take(per), meters[follower].take(per)
				fmt.Fprintf(columns, "%d\t%s\t%.2f\t%.0f\t%d\t%.2f\t%.0f\t\n", n, load.name, sent.messages, sent.bytes, served, relayed.messages, relayed.bytes)
				if load.writes > 0 && relayed.bytes < float64(128*served) {
					t.Errorf("%d mirrors, %s: the meter counted %.0f bytes per write for %d mirrors", n, load.name, relayed.bytes, served)
				}
				// Writers that share a mirror share its batches, so 64 writers need more messages on more mirrors.
				if base, known := atFewest[load.name]; !known {
					atFewest[load.name] = sent
				} else if sent.bytes > 2*base.bytes || load.writers < concurrent && sent.messages > 2*base.messages {
					t.Errorf("%d mirrors, %s: the leader sends %+v, and %+v with the fewest mirrors", n, load.name, sent, base)
				}
			}
		}, withScaleToken, func(cfg *cluster.Config) { cfg.Network = meteredNetwork{cfg.Network, meters[cfg.ID]} })
	}
	if err := columns.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Logf("sent per write of 128 bytes:\n%s", &table)
}
