package storage

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
)

// bufferingNetwork dials connections that accept megabytes at once, like a large socket buffer or a proxy.
type bufferingNetwork struct{ transport.Network }

func (n bufferingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c := &bufferingConn{Conn: conn, queue: make(chan []byte, 256)}
	c.open, c.cancel = context.WithCancel(context.Background())
	go c.drain()
	return c, nil
}

type bufferingConn struct {
	net.Conn
	queue  chan []byte
	open   context.Context
	cancel context.CancelFunc
}

func (c *bufferingConn) drain() {
	for {
		select {
		case data := <-c.queue:
			_, _ = c.Conn.Write(data) // Read reports a failed connection
		case <-c.open.Done():
			return
		}
	}
}

func (c *bufferingConn) Write(p []byte) (int, error) {
	select {
	case c.queue <- bytes.Clone(p):
		return len(p), nil
	case <-c.open.Done():
		return 0, net.ErrClosed
	}
}

func (c *bufferingConn) SetDeadline(at time.Time) error   { return c.SetReadDeadline(at) }
func (c *bufferingConn) SetWriteDeadline(time.Time) error { return nil }

func (c *bufferingConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

func TestBacklogCrossesASlowLinkBehindLargeBuffers(t *testing.T) {
	tier.Slow(t)
	tune := func(cfg *cluster.Config) { cfg.NoHistory, cfg.Network = true, bufferingNetwork{cfg.Network} }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		id, leader := v.Follower(), v.Nodes[v.Leader()]
		v.Settle()
		v.Stop(id)
		putItems(t, leader, 1, 10) // this entry crosses the link at once, and says nothing about its rate
		time.Sleep(time.Second)
		putItems(t, leader, 384, 8<<10)
		limitLinksTo(v, id, 40<<10) // 77 s
		mustCatchUp(t, v.Start(id), leader, 90*time.Second)
	})
}

// slowlyTakenSnapshots takes 2 s to create a snapshot.
type slowlyTakenSnapshots struct{ raft.SnapshotStore }

func (s slowlyTakenSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	time.Sleep(2 * time.Second)
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}

func TestSnapshotThatOutlastedTheTrailingLogIsSentOnce(t *testing.T) {
	tune := func(cfg *cluster.Config) { cfg.NoHistory, cfg.SnapshotEntries, cfg.TrailingLogs = true, 10, 5 }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Settle()
		v.StopAll()
		for _, peer := range v.Peers {
			v.Disk(peer.ID).WrapSnapshots = func(below raft.SnapshotStore) raft.SnapshotStore { return slowlyTakenSnapshots{below} }
		}
		v.StartAll()
		id, leader := missSnapshot(t, v)
		defer writeEvery(t, v.Nodes[leader], 200*time.Millisecond)()
		time.Sleep(6 * time.Second)
		received := watchSnapshots(v.Disk(id), 0)
		limitLinksTo(v, id, 256<<10)
		mustCatchUp(t, v.Start(id), v.Nodes[leader], 30*time.Second)
		if n := received.count.Load(); n != 1 {
			t.Errorf("%d snapshots were sent", n)
		}
	})
}
