package overload

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/transport"
)

func TestMain(m *testing.M) { scenarios.Main(m) }

// queues simulates the run queue of each node's process: timers are punctual, but a goroutine that yields,
// or that the network wakes, waits for the queue's length.
type queues struct{ length sync.Map }

func (q *queues) set(length time.Duration, ids ...string) {
	for _, id := range ids {
		q.length.Store(id, length)
	}
}

func (q *queues) wait(id string) {
	if length, ok := q.length.Load(id); ok && length.(time.Duration) > 0 {
		time.Sleep(length.(time.Duration))
	}
}

// runQueued runs a test on three members, whose queues are empty at first.
func runQueued(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, q *queues)) {
	var q queues
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(3 * time.Second) // the members open their connections
		test(t, c, &q)
		q.length.Clear()
		c.Advance(5 * time.Second)
	}, func(cfg *cluster.Config) {
		id := cfg.ID
		wait := func() { q.wait(id) }
		testhook.StallBy(cfg, wait)
		cfg.Network = queuedNetwork{cfg.Network, wait}
	})
}

type queuedNetwork struct {
	transport.Network
	wait func()
}

func (n queuedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.wrap(n.Network.Dial(ctx, address))
}

func (n queuedNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	listener, err := n.Network.Listen(ctx, address)
	return queuedListener{listener, n}, err
}

func (n queuedNetwork) wrap(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	n.wait()
	return queuedConn{conn, n.wait}, nil
}

type queuedListener struct {
	net.Listener
	network queuedNetwork
}

func (l queuedListener) Accept() (net.Conn, error) { return l.network.wrap(l.Listener.Accept()) }

type queuedConn struct {
	net.Conn
	wait func()
}

// Read waits for the queue only if it had to wait for the data.
func (c queuedConn) Read(p []byte) (int, error) {
	began := time.Now()
	n, err := c.Conn.Read(p)
	if err == nil && time.Since(began) > 0 {
		c.wait()
	}
	return n, err
}
